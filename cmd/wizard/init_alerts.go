package wizard

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/setup"
)

// askAlerts asks where alerts and tickets go, and adds those destinations to the sketch.
func (o Init) askAlerts(cmd *Console, s *setup.Sketch, watchedDomain string) error {
	if o.pagerKey == "" && o.ticketsTo == "" && isInteractive(cmd) {
		cmd.PrintErrln("\nOutage alerts go to PagerDuty, and problems that can wait are mailed as tickets.\n" +
			"For a trial, or for another pager, skip the key: alerts are then mailed too.")
	}

	var key secret.Secret
	var address string
	err := errBack
	for errors.Is(err, errBack) {
		if key, err = o.askPagerKey(cmd); err == nil {
			address, err = o.askTicketAddress(cmd, watchedDomain)
		}
	}
	if err != nil {
		return err
	}

	if key.Empty() {
		s.AddLine("\n# To get alerts at a pager, add `%s: {type: pagerduty}` under destinations, its key as secrets/%[1]s,",
			pagerName)
		s.AddLine("# and `page: [%s]` under alerts. For other pagers, see /usr/share/doc/mailquorum/works-with.md.",
			pagerName)
		s.AddLine("# Until then, alerts go where tickets go.")
	}
	if address == "" {
		s.AddLine("\n# For tickets, add `%s: {type: mail, to: ADDRESS}` under destinations, and `ticket: "+
			"[%[1]s]` under alerts.", ticketsName)
	}
	if key.Empty() && address == "" {
		return nil
	}

	alerts := []string{"for: 2m"}
	s.AddLine("\ndestinations:")
	if !key.Empty() {
		alerts = append(alerts, "page: ["+pagerName+"]")
		s.AddSecret(config.SecretsDir, pagerName, key)
		s.AddLine("  %s: %s", pagerName, setup.NewFields("type", string(config.PagerDuty), "url", o.pagerURL))
	}
	if address != "" {
		alerts = append(alerts, "ticket: ["+ticketsName+"]")
		s.AddLine("  %s: %s", ticketsName, setup.NewFields("type", string(config.Mail), "to", address))
	}

	s.AddLine("\n# An alert is sent once mail has been blocked for two minutes. " +
		"With `for: 0s`, it is sent as soon as the outage is known.")
	s.AddLine("# Tickets report problems that can wait until the morning.\nalerts:\n  %s", strings.Join(alerts, "\n  "))
	return nil
}

// describeAlerts returns sentences that say where the alerts of a file from init go.
func describeAlerts(f *config.File) []string {
	switch {
	case len(f.Alerts.Page) > 0:
		return []string{"Alerts go to PagerDuty."}
	case len(f.Alerts.Ticket) == 0:
		return []string{"Nobody is alerted of an outage until you add a pager, or an address for tickets."}
	}

	sentences := []string{"Alerts go to " + f.Destinations[ticketsName].To + " as tickets, until you add a pager."}
	if slices.ContainsFunc(f.Services, f.AlertsNeedMonitoredMailbox) {
		sentences = append(sentences, "Warning: "+config.MonitoredMailboxWarning+".")
	}
	return sentences
}

func (o Init) askPagerKey(cmd *Console) (secret.Secret, error) {
	q := question{
		flag:       "--pagerduty-key",
		text:       "PagerDuty integration key (Events API v2; Enter to skip)",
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

func (o Init) askTicketAddress(cmd *Console, watchedDomain string) (string, error) {
	q := question{
		flag:       "--tickets-to",
		text:       "Mail address for tickets (Enter to skip)",
		isOptional: true,
	}
	q.check = func(address string) error {
		if !probes.ValidAddress(address) {
			return errors.New("expected one mail address, such as ops@example.net")
		}
		return nil
	}

	address, err := q.ask(cmd, o.ticketsTo)
	if mailDomain(address) == watchedDomain {
		cmd.PrintErrf("Warning: %s.\n", config.WatchedAddressWarning(watchedDomain))
	}
	return address, err
}

// readDeadMan returns the URL of the dead-man switch. It is empty without the flag.
func (o Init) readDeadMan(cmd *Console) (secret.Secret, error) {
	if o.deadMan == "" {
		return secret.Secret{}, nil
	}

	q := question{flag: "--dead-man"}
	q.check = func(url string) error {
		if !strings.HasPrefix(url, "https://") {
			return errors.New("expected an https:// URL")
		}
		return nil
	}
	return q.askSecret(cmd, o.deadMan)
}

// addDeadMan adds the dead-man switch to the sketch, or a comment if there is no URL.
func addDeadMan(s *setup.Sketch, url secret.Secret) {
	if url.Empty() {
		s.AddLine("\n# If the monitor itself stops, a service such as healthchecks.io can alert you. "+
			"Put its URL into secrets/%s, and add:",
			config.DeadManSecret)
		s.AddLine("# dead_man: {}")
		return
	}

	s.AddSecret(config.SecretsDir, config.DeadManSecret, url)
	s.AddLine("\n# Calls the URL in secrets/%s each minute, while the monitor works.\ndead_man: {}", config.DeadManSecret)
}
