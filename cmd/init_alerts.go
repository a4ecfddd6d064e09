package cmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/internal/setup"
	"mailquorum/probes"
)

// askAlerts asks where pages and tickets go, and adds those destinations to the sketch.
func (o initFlags) askAlerts(cmd *cobra.Command, s *setup.Sketch, watchedDomain string) error {
	key, err := o.askPagerKey(cmd)
	if err != nil {
		return err
	}
	address, err := o.askTicketAddress(cmd, watchedDomain)
	if err != nil {
		return err
	}
	if key.Empty() && address == "" {
		return nil
	}

	alerts := []string{"for: 2m"}
	s.AddLine("\ndestinations:")
	if !key.Empty() {
		alerts = append(alerts, "page: ["+pagerName+"]")
		s.AddSecret(config.SecretsDir, pagerName, key)
		s.AddLine("  %s: %s", pagerName, setup.FormatFields("type", string(config.PagerDuty), "url", o.pagerURL))
	}
	if address != "" {
		alerts = append(alerts, "ticket: ["+ticketsName+"]")
		s.AddLine("  %s: %s", ticketsName, setup.FormatFields("type", string(config.Mail), "to", address))
	}

	s.AddLine("\n# An outage pages once mail has been blocked for two minutes. `for: 0s` pages as soon as it is known.")
	s.AddLine("# A ticket tells of what can wait until the morning.\nalerts: {%s}", strings.Join(alerts, ", "))
	return nil
}

func (o initFlags) askPagerKey(cmd *cobra.Command) (secret.Secret, error) {
	q := question{
		flag:       "--pagerduty-key",
		text:       "PagerDuty integration key (Events API v2; Enter for none, or to add another pager to the file later)",
		isOptional: true,
	}
	q.check = func(key string) error {
		if len(key) != 32 {
			return fmt.Errorf("an integration key has 32 characters, not %d", len(key))
		}
		return nil
	}

	return q.askSecret(cmd, o.pagerKey)
}

func (o initFlags) askTicketAddress(cmd *cobra.Command, watchedDomain string) (string, error) {
	q := question{
		flag:       "--tickets-to",
		text:       "Mail address for tickets, best outside " + watchedDomain + " (Enter for none)",
		isOptional: true,
	}
	q.check = func(address string) error {
		if !probes.ValidAddress(address) {
			return errors.New("want one mail address, such as ops@example.net")
		}
		return nil
	}

	if o.ticketsTo == "" && isInteractive(cmd) {
		cmd.PrintErrln("\nA ticket tells of what can wait until the morning, such as slow mail, a full disk or a dead region.")
	}
	address, err := q.ask(cmd, o.ticketsTo)
	if _, domain, _ := strings.Cut(address, "@"); strings.EqualFold(domain, watchedDomain) {
		cmd.PrintErrf("Warning: %s.\n", config.WatchedAddressWarning(watchedDomain))
	}
	return address, err
}

// askDeadMan offers the dead-man switch, and adds it to the sketch.
func (o initFlags) askDeadMan(cmd *cobra.Command, s *setup.Sketch) error {
	q := question{flag: "--dead-man", text: "URL of a dead-man switch (not shown; Enter for none)", isOptional: true}
	q.check = func(url string) error {
		if !strings.HasPrefix(url, "https://") {
			return errors.New("want an https:// URL")
		}
		return nil
	}

	if o.deadMan == "" && isInteractive(cmd) {
		cmd.PrintErrln("\nA monitor that is dead tells nobody. A service such as healthchecks.io does, when the monitor stops calling it each minute.")
	}
	url, err := q.askSecret(cmd, o.deadMan)
	if err != nil || url.Empty() {
		return err
	}

	s.AddSecret(config.SecretsDir, config.DeadManSecret, url)
	s.AddLine("\n# Calls the URL in secrets/%s each minute, while the monitor works.\ndead_man: {}", config.DeadManSecret)
	return nil
}
