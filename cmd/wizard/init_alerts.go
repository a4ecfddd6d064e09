package wizard

import (
	"cmp"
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
func (o Init) askAlerts(w *domainWizard) error {
	var room chatRoom
	var key secret.Secret
	var address string
	err := errBack
	for errors.Is(err, errBack) {
		if room, err = o.chat.ask(w); err == nil {
			key, err = o.askPagerKey(w.cmd)
		}
		if err == nil {
			address, err = o.askTicketAddress(w.cmd, w.name)
		}
	}
	if err != nil {
		return err
	}

	var d destinations
	if !key.Empty() {
		w.sketch.AddSecret(config.SecretsDir, pagerName, key)
		d.add(pagerName, setup.NewFields("type", string(config.PagerDuty), "url", o.pagerURL), true, false)
	}
	if room.Name != "" {
		w.sketch.AddSecret(config.SecretsDir, room.Name, room.Secret)
		fields := setup.NewFields("type", string(room.Type))
		d.add(room.Name, append(fields, setup.NewList("allow", room.Allow)...), room.getsAlerts, room.getsTickets)
	}
	if address != "" {
		d.add(ticketsName, setup.NewFields("type", string(config.Mail), "to", address), false, true)
	}
	d.addTo(w.sketch)
	return nil
}

// destinations are those of a new file.
type destinations struct {
	lines        []string
	page, ticket []string // names
}

func (d *destinations) add(name string, fields setup.Fields, getsAlerts, getsTickets bool) {
	d.lines = append(d.lines, name+": "+fields.String())
	if getsAlerts {
		d.page = append(d.page, name)
	}
	if getsTickets {
		d.ticket = append(d.ticket, name)
	}
}

// addTo adds the sections destinations and alerts to a sketch, with comments on what they lack.
func (d destinations) addTo(s *setup.Sketch) {
	if !slices.Contains(d.page, pagerName) {
		s.AddLine("\n# To get alerts at a pager, add `%s: {type: pagerduty}` under destinations, its key as secrets/%[1]s,",
			pagerName)
		s.AddLine("# and `page: [%s]` under alerts. For chat rooms and other pagers, see "+
			"/usr/share/doc/mailquorum/works-with.md.", strings.Join(append([]string{pagerName}, d.page...), ", "))
	}
	if d.page == nil {
		s.AddLine("# Until then, alerts go where tickets go.")
	}
	if d.ticket == nil {
		s.AddLine("\n# For tickets, add `%s: {type: mail, to: ADDRESS}` under destinations, and `ticket: "+
			"[%[1]s]` under alerts.", ticketsName)
	}
	if d.lines == nil {
		return
	}

	alerts := slices.Concat(setup.Fields{"for: 2m"}, setup.NewList("page", d.page), setup.NewList("ticket", d.ticket))
	s.AddLine("\ndestinations:\n  %s", strings.Join(d.lines, "\n  "))
	s.AddLine("\n# An alert is sent once mail has been blocked for two minutes. " +
		"With `for: 0s`, it is sent as soon as the outage is known.")
	s.AddLine("# Tickets report problems that can wait until the morning.\nalerts:\n  %s", strings.Join(alerts, "\n  "))
}

// describeAlerts returns sentences that say where the alerts of a file from init go.
func describeAlerts(f *config.File) []string {
	describe := func(names []string) string {
		var places []string
		for _, name := range names {
			places = append(places, cmp.Or(map[string]string{pagerName: "PagerDuty", roomName: "the chat room"}[name],
				f.Destinations[name].To))
		}
		return strings.Join(places, " and ")
	}

	switch {
	case slices.Contains(f.Alerts.Page, roomName):
		return []string{"Alerts go to " + describe(f.Alerts.Page) + ". The room is reminded each hour while mail fails."}
	case len(f.Alerts.Page) > 0:
		return []string{"Alerts go to " + describe(f.Alerts.Page) + "."}
	case len(f.Alerts.Ticket) == 0:
		return []string{"Nobody is alerted of an outage until you add a pager, a chat room, or an address for tickets."}
	}

	sentences := []string{"Alerts go to " + describe(f.Alerts.Ticket) + " as tickets, until you add a pager."}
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
