package cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
)

func newIncidentsResponsible() *cobra.Command {
	var s remarkClient
	var withdraws bool
	cmd := &cobra.Command{
		Use:   "responsible INCIDENT PROVIDER",
		Short: "Name the provider that was responsible for an incident",
		Long: `Name the provider that was responsible for an incident.

The test messages cannot always tell who stopped the mail, and their Received
headers only suggest it. If you know, for example because a provider has admitted
it, record that here. The downtime then counts against that provider's SLA on every
host, and the reports mark it as a person's decision. Your name and your reason are
never shown to the public or to the provider.

PROVIDER is the gateway, the mailbox provider, or any other suspect: a relay or an
outside provider by its name, a domain's DNS as dns:DOMAIN, the monitor's own hosts
as monitor, or your own tenant as tenant, if Microsoft has blocked it. If you name
the monitor, a relay or an outside provider, the minutes become unknown, because
the test messages then say nothing about the domain.`,
		Example: "  mailquorum incidents responsible delivery/mimecast/3 mimecast --text 'admitted in case 4711'",
		Args:    args(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 && !withdraws {
				return argumentError(cmd, args)
			}
			if hasProvider := len(args) == 2 && args[1] != ""; hasProvider == withdraws {
				return usageErrorf("name the provider after the incident, or give --withdraw without one")
			}

			r := api.Remark{Kind: api.Responsible, Incident: args[0]}
			if !withdraws {
				r.Provider = args[1]
			}
			return s.sendRemark(cmd, r, func(r api.Remark) string {
				if withdraws {
					return fmt.Sprintf("The decision about %s is withdrawn. Reports follow the test messages again.", r.Incident)
				}
				return fmt.Sprintf("You have named %s as responsible for %s. Reports mark that as a person's decision.",
					r.NamedProvider(), r.Incident)
			})
		},
	}

	s.addFlags(cmd)
	cmd.Flags().BoolVar(&withdraws, "withdraw", false, "take the decision back")
	return cmd
}
