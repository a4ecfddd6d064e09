package cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
)

func newIncidentsFalseAlarm() *cobra.Command {
	var s remarkClient
	var withdraws bool
	cmd := &cobra.Command{
		Use:   "false-alarm INCIDENT",
		Short: "Mark a closed incident as a false alarm",
		Long: `Mark a closed incident as a false alarm.

Use this if you know that the domain's mail was working, and only the test messages
failed. The incident is then removed from the public view and its feed. Its minutes
count as unknown, neither up nor down, and the SLA report lists them. The timeline
records your name and your reason, which --text must give.

An open incident cannot be marked. To stop its alerts, use mailquorum silence.`,
		Example: "  mailquorum incidents false-alarm delivery/mimecast/3 --text 'a new rule held only the test messages'",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.text == "" && !withdraws {
				return usageErrorf("say why it was a false alarm, with --text")
			}

			r := api.Remark{Kind: api.FalseAlarm, Incident: args[0], Withdraws: withdraws}
			return s.sendRemark(cmd, r, func(r api.Remark) string {
				if withdraws {
					return fmt.Sprintf("%s is no longer marked as a false alarm. It counts as it was measured.", r.Incident)
				}
				return fmt.Sprintf("%s is marked as a false alarm. It is no longer public, and its minutes count as unknown.",
					r.Incident)
			})
		},
	}

	s.addFlags(cmd)
	cmd.Flags().BoolVar(&withdraws, "withdraw", false, "take the mark back")
	return cmd
}
