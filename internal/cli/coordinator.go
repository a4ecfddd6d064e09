package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"mailquorum/coordinator"
	"mailquorum/coordinator/history"
	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/alertmanager"
	"mailquorum/coordinator/notify/command"
	"mailquorum/coordinator/notify/deadman"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/notify/slack"
	"mailquorum/coordinator/notify/teams"
	"mailquorum/coordinator/notify/webhook"
	"mailquorum/coordinator/sla"
	"mailquorum/coordinator/web"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/node"
	"mailquorum/internal/telemetry"
)

// addCoordinator adds the coordinator's job to a node. It returns its HTTP handler, that of the
// public view, and the tasks to run beside the node.
func (p *process) addCoordinator(n *node.Node, c *config.Config, h *history.History) (all, public http.Handler, background []func(context.Context), err error) {
	routes, err := notificationRoutes(c)
	if err != nil {
		return nil, nil, nil, err
	}
	co, err := coordinator.New(coordinator.Config{
		Node: n, Store: p.store, History: h, Keep: c.Keep, SLA: slaRules(c),
		Pages: routes, Severity: incidentSeverities(c),
		URL: c.HTTP.URL, Links: coordinator.Links(c.Links), Version: Version(),
	})
	if errors.Is(err, incident.ErrVersion) {
		err = exitError{exitConfig, err}
	}
	if err != nil {
		return nil, nil, nil, err
	}
	ping, err := deadMan(c, co.CheckQuorum, n.Metrics, n.Log)
	if err != nil {
		return nil, nil, nil, err
	}
	background = append(background, ping)
	if p.previous != nil && p.previous != c {
		if change, send := configChange(p.previous, c, time.Now()); send {
			background = append(background, func(ctx context.Context) { sendChange(ctx, change, routes, n.Log) })
		}
	}
	opt := web.Options{
		Metrics: n.Metrics, Reports: co, Hooks: webhookHandlers(c, co),
		Write:     web.Write{Token: c.HTTP.Token.Secret, Remark: co.AddRemark},
		PublicURL: c.StatusPage.PublicURL, Services: map[string]web.ServiceInfo{},
	}
	for _, s := range c.StatusPage.Services {
		opt.Services[s.Name] = web.ServiceInfo{Title: s.Title, Users: s.Users, Support: s.Support}
	}
	return web.Handler(co, opt), web.PublicHandler(co, opt), background, nil
}

// openHistory opens the history in PostgreSQL if one is configured, else in the state directory.
func openHistory(ctx context.Context, c *config.Config, log *slog.Logger) (*history.History, error) {
	if c.History.Set() {
		return history.Connect(ctx, c.History.Secret)
	}
	return history.Open(filepath.Join(c.State, "history.db"), log)
}

// buildDestinations returns the configured destinations.
func buildDestinations(c *config.Config) ([]notify.Destination, error) {
	var out []notify.Destination
	for _, d := range c.Destinations {
		to, err := buildDestination(d, c)
		if err != nil {
			return nil, fmt.Errorf("destination %s: %w", d.Name, err)
		}
		out = append(out, to)
	}
	return out, nil
}

func buildDestination(d config.Destination, c *config.Config) (notify.Destination, error) {
	switch url := c.HTTP.URL; {
	case d.PagerDuty != nil:
		return pagerduty.New(pagerduty.Config{Name: d.Name, RoutingKey: d.PagerDuty.RoutingKey.Secret, URL: d.PagerDuty.URL, ClientURL: url,
			Sharing: len(c.Members.Coordinators())})
	case d.Alertmanager != nil:
		return alertmanager.New(alertmanager.Config{Name: d.Name, URLs: d.Alertmanager.URLs, Allow: parsePrefixes(d.Alertmanager.Allow)})
	case d.Webhook != nil:
		to := postConfig(d.Webhook.URL, d.Webhook.Allow)
		to.Token = d.Webhook.Token.Secret
		return webhook.New(webhook.Config{Name: d.Name, Post: to, Secret: d.Webhook.Key.Secret, URL: url})
	case d.Teams != nil:
		return teams.New(teams.Config{Name: d.Name, Post: postConfig(d.Teams.URL, d.Teams.Allow)})
	case d.Slack != nil:
		return slack.New(slack.Config{Name: d.Name, Post: postConfig(d.Slack.URL, d.Slack.Allow)})
	}
	return command.New(command.Config{Name: d.Name, Command: d.Command})
}

func postConfig(address config.Secret, allow []string) post.Config {
	return post.Config{URL: address.Secret, Allow: parsePrefixes(allow)}
}

// parsePrefixes parses networks that the configuration has validated.
func parsePrefixes(list []string) (out []netip.Prefix) {
	for _, s := range list {
		if p, err := config.Prefix(s); err == nil {
			out = append(out, p)
		}
	}
	return out
}

// notificationRoutes returns which destinations get which notifications. Its first route matches
// nothing but lists every destination, so that an unused one can still resolve its open alerts.
func notificationRoutes(c *config.Config) ([]notify.Route, error) {
	all, err := buildDestinations(c)
	if err != nil {
		return nil, err
	}
	var out []notify.Route
	byName := map[string]notify.Destination{}
	for _, d := range all {
		byName[d.Name()] = d
		out = append(out, notify.Route{To: d, Subjects: []string{}})
	}
	for _, p := range c.Pages {
		r := notify.Route{To: byName[p.To[0]], Subjects: p.Subjects, AtLeast: notify.Severity(p.AtLeast)}
		if len(p.To) > 1 {
			r.StandIn = byName[p.To[1]]
		}
		out = append(out, r)
	}
	return out, nil
}

func incidentSeverities(c *config.Config) map[string]notify.Severity {
	s := c.Severity
	out := map[string]notify.Severity{
		string(api.LevelOutage): notify.Severity(s.Outage), string(api.LevelBlind): notify.Severity(s.Blind), string(api.LevelDegraded): notify.Severity(s.Degraded),
		string(api.LevelRegional): notify.Severity(s.Regional), string(api.LevelAccount): notify.Severity(s.Account),
	}
	for _, one := range s.Subjects {
		out[one.Subject] = notify.Severity(one.Severity)
	}
	return out
}

// slaRules returns each provider's SLA rule: its preset with the configured overrides.
func slaRules(c *config.Config) map[string]sla.Rule {
	out := map[string]sla.Rule{}
	for _, p := range c.SLA {
		r, _ := sla.FindPreset(p.Like) // loading has checked the name
		r.Promise = cmp.Or(p.Promise, r.Promise)
		r.Share = cmp.Or(p.Share/100, r.Share)
		r.Granularity = cmp.Or(p.Granularity, r.Granularity)
		r.Shortest = cmp.Or(p.Shortest, r.Shortest)
		r.Zone = cmp.Or(p.Location, r.Zone)
		if p.Maintenance != nil {
			r.Maintenance = *p.Maintenance
		}
		if len(p.Credits) > 0 {
			r.Credits = nil
		}
		for _, credit := range p.Credits {
			r.Credits = append(r.Credits, sla.Credit(credit))
		}
		slices.SortFunc(r.Credits, func(a, b sla.Credit) int { return cmp.Compare(a.Below, b.Below) })
		out[p.Provider] = r
	}
	return out
}

// deadMan returns a task that pings the dead-man switch, if one is configured.
func deadMan(c *config.Config, well func() error, m *telemetry.Metrics, log *slog.Logger) (func(context.Context), error) {
	if c.DeadMan == nil {
		return func(context.Context) {}, nil
	}
	for _, result := range []string{"sent", "withheld", "failed"} {
		m.Counter("mailquorum_dead_man_pings_total", result)
	}
	p, err := deadman.New(deadman.Config{Post: postConfig(c.DeadMan.URL, c.DeadMan.Allow), Every: c.DeadMan.Every, Well: well, Log: log,
		Observe: func(result string) { m.Counter("mailquorum_dead_man_pings_total", result).Inc() }})
	if err != nil {
		return nil, err
	}
	return p.Run, nil
}

// webhookHandlers returns the handlers for PagerDuty's webhooks, by destination name.
func webhookHandlers(c *config.Config, co *coordinator.Coordinator) map[string]http.Handler {
	out := map[string]http.Handler{}
	for _, d := range c.Destinations {
		if d.PagerDuty != nil && !d.PagerDuty.Webhook.Empty() {
			out[d.Name] = pagerduty.WebhookHandler(d.PagerDuty.Webhook.Secret, func(a pagerduty.Answer) { co.AcknowledgeNotification(a.ID, a.IsAbout, a.Title, a.By, a.At) })
		}
	}
	return out
}

// configChange returns the change event for a reload, and whether this coordinator should send it.
// All coordinators reload for a new roster, so only the first in rank sends that event.
func configChange(before, now *config.Config, at time.Time) (c notify.Change, ok bool) {
	c = notify.Change{Source: now.Node, At: at, Summary: fmt.Sprintf("mailquorum: %s reloaded its configuration", now.Node),
		Links: []notify.Link{{Href: now.HTTP.URL, Text: "Status page"}}}
	hash := fmt.Sprintf("%x", now.Members.Hash())
	if before.Members.Hash() == now.Members.Hash() {
		return c, true
	}
	c.Summary = fmt.Sprintf("mailquorum: version %d of the roster of %s is in force", now.Members.Version, now.Members.Cluster)
	c.Details = map[string]any{"roster": hash, "version": now.Members.Version}
	var all []string
	for _, n := range now.Members.Coordinators() {
		all = append(all, n.Name)
	}
	return c, notify.CoordinatorRank("roster/"+hash, now.Node, all) == 0
}

// sendChange sends a change event to each destination that takes them. It tries three times, 30 s
// apart, as PagerDuty advises.
func sendChange(ctx context.Context, c notify.Change, routes []notify.Route, log *slog.Logger) {
	for _, to := range notify.ChangeDestinations(routes) {
		err := to.Change(ctx, c)
		for retries := 2; retries > 0 && err != nil && !isPermanent(err) && sleep(ctx, 30*time.Second); retries-- {
			err = to.Change(ctx, c)
		}
		if err != nil && ctx.Err() == nil {
			log.Warn("cannot send the change event", "err", err)
		}
	}
}

// isPermanent reports whether a destination would refuse a retry too.
func isPermanent(err error) bool {
	refused, ok := errors.AsType[*notify.Error](err)
	return ok && refused.Permanent
}
