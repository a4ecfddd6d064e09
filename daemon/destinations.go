package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/agent"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/alertmanager"
	"mailquorum/coordinator/notify/chat"
	"mailquorum/coordinator/notify/command"
	"mailquorum/coordinator/notify/mail"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/notify/webhook"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/internal/wait"
)

// Destinations returns a region's destinations, in the order of config.Node. coordinators is how many
// share their rate limits. submit sends mail, and is nil without an agent.
func (w Network) Destinations(n *config.Node, coordinators int, submit mail.SubmitFunc) ([]notify.Destination, error) {
	var all []notify.Destination
	ownNames := chat.FindNames(ownText(n.File))
	byMail := mail.Config{Submit: submit, Limit: n.ListSenders().Limit}
	for _, d := range n.Destinations {
		to, err := w.newDestination(d, n, coordinators, byMail, ownNames)
		if err != nil {
			return nil, fmt.Errorf("destination %s: %w", d.Name, err)
		}
		all = append(all, to)
	}
	return all, nil
}

func (w Network) newDestination(
	d config.NodeDestination, n *config.Node, coordinators int, byMail mail.Config, ownNames chat.Names,
) (notify.Destination, error) {
	to := w.PostConfig(d.Secret, d.Allow)
	to.Token = d.Token
	to.BasicAuth = d.BasicAuth

	if format, isRoom := chatFormats[d.Type]; isRoom {
		return chat.New(chat.Config{
			Name:        d.Name,
			Format:      format,
			Post:        to,
			OwnNames:    ownNames,
			FallsAsleep: d.Type == config.Teams, // Microsoft may switch off a workflow after 90 days without a run
		})
	}

	switch d.Type {
	case config.PagerDuty:
		return pagerduty.New(pagerduty.Config{
			Name:       d.Name,
			RoutingKey: d.Secret,
			URL:        d.URL,
			ClientURL:  n.URL,
			Sharing:    coordinators,
			Transport:  w.Dialer().Client().Transport,
		})
	case config.Alertmanager:
		return alertmanager.New(alertmanager.Config{Name: d.Name, URLs: d.URLs, Post: to})
	case config.Webhook:
		hook, err := webhook.New(webhook.Config{Name: d.Name, Post: to, Secret: d.Key, URL: n.URL})
		if d.MergesByKey {
			return webhook.Merging{Destination: hook}, err
		}
		return hook, err
	case config.Mail:
		byMail.Name, byMail.To = d.Name, d.To
		return mail.New(byMail)
	case config.Command:
		return command.New(command.Config{Name: d.Name, Program: d.Program})
	}

	// The check of the file refuses all other types. This stops a new one that was added only there from losing its
	// alerts.
	return nil, fmt.Errorf("unknown type %q", d.Type)
}

// submitThrough returns a function that submits mail with an agent's accounts. It is nil without an agent.
func submitThrough(a *agent.Agent, f *config.File) mail.SubmitFunc {
	if a == nil {
		return nil
	}
	return func(ctx context.Context, l mail.Letter) error {
		m := agent.Mail{
			To:             l.To,
			Compose:        l.Compose,
			Loss:           func(from string) int { return int(l.Loss(from)) },
			IsAlert:        l.IsAlert,
			IsEssential:    l.OpensAlert || l.EndsAlert,
			MayHaveArrived: l.MayHaveArrived,
		}
		if l.Audience != nil {
			m.Routes = f.ListMailRoutes(l.Audience.Has)
		}
		return a.SendMail(ctx, m)
	}
}

// chatFormats has a row for each of config.ChatRoomTypes. That row is all that makes a destination a chat room.
var chatFormats = map[config.DestinationType]chat.Format{
	config.Slack:      chat.Slack,
	config.Teams:      chat.Teams,
	config.GoogleChat: chat.GoogleChat,
}

// ownText returns the text of the file, and the servers of its accounts, which it need not spell out.
func ownText(f *config.File) string {
	parts := []string{string(f.Text)}
	for _, a := range f.Accounts {
		parts = append(parts, a.SendServer(), a.ReadServer())
	}
	return strings.Join(parts, "\n")
}

// PostConfig returns the settings for requests to a secret URL.
func (w Network) PostConfig(url secret.Secret, allow []string) post.Config {
	return post.Config{URL: url, Allow: config.Prefixes(allow), Dialer: w.Dialer()}
}

// alertsByService returns each service's alerts. One that is only in the roster takes the top-level settings.
func alertsByService(f *config.File, r *roster.Roster) map[string]config.Alerts {
	alerts := map[string]config.Alerts{}
	for _, s := range r.Services {
		alerts[s.Name] = f.Alerts
	}
	for _, s := range f.Services {
		alerts[s.Name] = s.Alerts
	}
	return alerts
}

// listPagers returns the destinations at which people may be able to acknowledge an alert.
func listPagers(n *config.Node) (names []string) {
	for _, d := range n.Destinations {
		if d.Type.MayBePager() && !n.File.AlertsAreTickets() {
			names = append(names, d.Name)
		}
	}
	return names
}

// reminderIntervals returns alerts.repeat for each service.
func reminderIntervals(f *config.File, r *roster.Roster) map[string]time.Duration {
	intervals := map[string]time.Duration{}
	for service, alerts := range alertsByService(f, r) {
		intervals[service] = *alerts.Repeat
	}
	return intervals
}

// notificationRoutes returns a route for each destination. One that gets nothing is listed too, so that it
// can still resolve its open alerts.
func notificationRoutes(n *config.Node, r *roster.Roster, destinations []notify.Destination) (routes []notify.Route) {
	selections := map[string]*notify.Selection{}
	byName := map[string]notify.Destination{}
	for _, d := range destinations {
		selections[d.Name()] = &notify.Selection{AlertsAreTickets: n.File.AlertsAreTickets()}
		byName[d.Name()] = d
	}

	alerts := alertsByService(n.File, r)
	for _, s := range r.Services {
		for _, name := range alerts[s.Name].Page {
			selections[name].Alerts = append(selections[name].Alerts, s.Name)
		}
		for _, name := range alerts[s.Name].Ticket {
			selections[name].Tickets = append(selections[name].Tickets, s.Name)
		}
	}

	// If the operator takes no tickets, the others must at least learn that the monitor has trouble.
	takesTickets := func(name string) bool { return len(selections[name].Tickets) > 0 }
	hasOperator := len(n.File.Alerts.Ticket) > 0 || slices.ContainsFunc(n.File.Alerts.Page, takesTickets)
	for _, d := range n.Destinations {
		only := selections[d.Name]
		only.Monitor = slices.Contains(n.File.Alerts.Ticket, d.Name) || !hasOperator && takesTickets(d.Name)

		route := notify.Route{To: byName[d.Name], StandIn: byName[d.Fallback], Only: only}
		if !n.File.IsOperators(d.Name) {
			route.Audience = notify.NewAudience(slices.Concat(only.Alerts, only.Tickets))
		}
		routes = append(routes, route)
	}
	return routes
}

// configChange returns the change event for a new version, and whether this coordinator should send it.
// All coordinators reload, so only the first in rank does. before may be nil.
func configChange(before, now *plan, at time.Time) (c notify.Change, isOurs bool) {
	if before == nil {
		return c, false
	}
	if before.running != nil && before.running.Version == now.running.Version {
		return c, false
	}

	version := now.running.Version
	cluster := now.newest.Roster.Cluster
	c = notify.Change{
		Source:  now.self.Name,
		At:      at,
		Details: map[string]any{"version": version},
		Summary: fmt.Sprintf("mailquorum: version %d of the configuration of %s is in force", version, cluster),
		Links:   notify.StatusLinks(now.node.URL, ""),
	}

	var coordinators []string
	for _, n := range now.newest.Roster.Coordinators() {
		coordinators = append(coordinators, n.Name)
	}
	return c, notify.CoordinatorRank(fmt.Sprint("version/", version), now.self.Name, coordinators) == 0
}

// addChangeEvents adds the task that sends the events of announceChange.
func (a *assembly) addChangeEvents(destinations []notify.Changer) {
	a.changes = make(chan notify.Change, 16)
	a.background = append(a.background, func(ctx context.Context) {
		var wg sync.WaitGroup
		defer wg.Wait()
		for {
			select {
			case <-ctx.Done():
				return
			case change := <-a.changes:
				for _, to := range destinations {
					wg.Go(func() { sendChange(ctx, change, to, a.Node.Log) })
				}
			}
		}
	})
}

// announceChange has the change event of a new version sent, if that is this coordinator's turn. It does not block.
func (a *assembly) announceChange(before, now *plan) {
	if change, isOurs := configChange(before, now, time.Now()); isOurs {
		select {
		case a.changes <- change:
		default: // the node is stopping
		}
	}
}

// sendChange sends a change event. It tries three times, 30 s apart, as PagerDuty advises.
func sendChange(ctx context.Context, c notify.Change, to notify.Changer, log *slog.Logger) {
	err := to.Change(ctx, c)
	for range 2 {
		mayRetry := err != nil && !IsPermanent(err)
		if !mayRetry || !wait.For(ctx, 30*time.Second) {
			break
		}
		err = to.Change(ctx, c)
	}

	if err != nil && ctx.Err() == nil {
		log.Warn("cannot send the change event", "err", err)
	}
}

// IsPermanent reports whether a destination would refuse a retry too.
func IsPermanent(err error) bool {
	refused, ok := errors.AsType[*notify.Error](err)
	return ok && refused.Permanent
}
