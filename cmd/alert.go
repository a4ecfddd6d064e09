package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/agent"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/mail"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
	"mailquorum/internal/wording"
	"mailquorum/probes"
	"mailquorum/setup"
)

func newAlertTest() *cobra.Command {
	var file string
	var duration time.Duration
	var coordinator remarkClient
	cmd := &cobra.Command{
		Use:   "test [DOMAIN | DESTINATION...]",
		Short: "Send a test alert and resolve it",
		Long: `If you name a domain or route, each running coordinator sends an outage alert, marked as
a test, to the people who are on call for it, and then resolves it. This wakes them, once
for each coordinator. Test alerts do not appear on the status page or in reports.

Otherwise this host sends a low-severity test alert to the destinations that you name,
and resolves it. If you name none, it tests all destinations and the dead-man switch.

It prints each answer, and exits 1 if a destination did not accept the alert.`,
		Example: "  mailquorum alert test example.com\n  mailquorum alert test on-call",
		RunE: func(cmd *cobra.Command, only []string) error {
			if coordinator.base != "" {
				if len(only) != 1 {
					return usageErrorf("--url needs the name of one domain or route")
				}
				return runDrill(cmd, &coordinator, only[0], cmp.Or(duration, drillLength))
			}

			h, err := setup.OpenLocalHost(file)
			if err != nil {
				return err
			}
			n, err := loadNode(h, roster.Coordinator)
			if running, _ := runningNode(h); errors.As(err, new(config.Problems)) && namesDrill(running, only) {
				n, err = running, nil // the daemon sends that alert, and may be the only one that has the secrets
			}
			if err != nil {
				return err
			}

			if namesDrill(n, only) {
				if err := coordinator.defaultToOwnNode(h.File); err != nil {
					return err
				}
				return runDrill(cmd, &coordinator, only[0], cmp.Or(duration, drillLength))
			}

			all, err := selectDestinations(n, only, mailSubmitter(cmd, h, n))
			if err != nil {
				return err
			}

			t := alertTest{
				out:          cmd.OutOrStdout(),
				file:         n.File,
				destinations: all,
				event:        testEvent(h, n),
				duration:     cmp.Or(duration, 10*time.Second),
				timeout:      notify.AttemptLasts(roster.Timing{Speed: h.Speed}.WithDefaults().Rank),
			}
			ok := t.run(cmd.Context())
			if !n.DeadMan.Empty() && len(only) == 0 {
				ok = t.ping(cmd.Context(), network.PostConfig(n.DeadMan, n.File.DeadMan.Allow)) && ok
			}
			return failUnless(ok)
		},
	}

	configFlag(cmd, &file)
	durationFlag(cmd, &duration, "for", 0, "how long the alert stays open; default: 1m for a domain or route, else 10s")
	coordinator.addFlags(cmd)
	cmd.PreRunE = nil // only a drill needs a coordinator that runs
	return cmd
}

// namesDrill reports whether the arguments are one domain or route. A destination of the same name wins. n may be nil.
func namesDrill(n *config.Node, args []string) bool {
	if n == nil || len(args) != 1 {
		return false
	}

	f, name := n.File, args[0]
	isDomainOrRoute := f.Domains[name] != nil || f.Routes[name] != nil
	return isDomainOrRoute && f.Destinations[name] == nil
}

func testEvent(h setup.LocalHost, n *config.Node) notify.Event {
	now := time.Now()
	alert := api.AlertID{
		Cluster: h.MonitorName(n.File),
		Subject: api.NewSubject(api.SubjectTest, n.Name),
		Epoch:   uint64(now.Unix()),
	}
	start, _ := wording.DestinationTest(n.Name)

	e := notify.NewEvent(now, alert, notify.Test, "mailquorum", start)
	e.Component = n.Name
	e.Links = notify.StatusLinks(n.URL, "")
	return e
}

// mailSubmitter returns a function that sends mail through the accounts whose secrets are at hand.
func mailSubmitter(cmd *cobra.Command, h setup.LocalHost, n *config.Node) mail.SubmitFunc {
	prober := newProber(cmd, &h.Host)

	return func(ctx context.Context, l mail.Letter) error {
		allowed := n.File.ListMailRoutes(l.Audience.Has)
		routes, _, err := prober.Build(n, func(r config.NodeRoute) bool {
			return n.FindMissingAccount(r) == "" && (l.Audience == nil || allowed[r.Name])
		})
		if err != nil {
			return err
		}
		return agent.SendMail(ctx, routes, l.To, l.Compose)
	}
}

// selectDestinations returns the named destinations, or all if names is empty.
func selectDestinations(n *config.Node, names []string, submit mail.SubmitFunc) ([]notify.Destination, error) {
	if len(n.Destinations) == 0 && n.File.DeadMan == nil {
		return nil, fmt.Errorf("%s has no destination: nobody is ever alerted", n.File.Path)
	}
	for _, name := range names {
		if n.File.Destinations[name] == nil {
			known := strings.Join(slices.Sorted(maps.Keys(n.File.Destinations)), ", ")
			return nil, usageErrorf("there is no destination %q: expected one domain or route, or some of %s", name, known)
		}
	}

	selected := *n
	selected.Destinations = nil
	for _, d := range n.Destinations {
		if len(names) > 0 && !slices.Contains(names, d.Name) {
			continue
		}

		needsNoSecret := d.Type == config.Alertmanager || d.Type == config.Mail
		if !needsNoSecret && d.Secret.Empty() && d.Program == "" {
			return nil, fmt.Errorf("only a coordinator's host has the secret or program of %s: run this there", d.Name)
		}
		selected.Destinations = append(selected.Destinations, d)
	}
	return network.Destinations(&selected, 1, submit)
}

// alertTest is one run of `alert test`.
type alertTest struct {
	out          io.Writer
	file         *config.File
	destinations []notify.Destination
	event        notify.Event
	duration     time.Duration
	timeout      time.Duration // of one attempt, as for a real alert
}

// run triggers and resolves the alert, and reports whether every destination accepted both.
func (t *alertTest) run(ctx context.Context) bool {
	t.event.Action = store.Trigger
	t.event.FirstSummary = t.event.Summary
	t.event.At = time.Now()
	accepted := t.send(ctx, t.destinations)
	if len(accepted) > 0 {
		fmt.Fprintf(t.out, "\nCheck that it arrived: %q\nIt resolves in %v.\n\n", t.event.Summary, t.duration)
		wait.For(ctx, t.duration) // after Ctrl-C, resolve it at once
	}

	_, end := wording.DestinationTest(t.event.Component)
	t.event.SetText(end)
	t.event.Action = store.Resolve
	t.event.At = time.Now()
	resolved := t.send(context.WithoutCancel(ctx), accepted)
	return len(resolved) == len(t.destinations)
}

// eventFor returns the event, which names no domain, for a destination. Only the operator's get the link to the status page.
func (t *alertTest) eventFor(destination string) notify.Event {
	e := t.event
	if !t.file.IsOperators(destination) {
		e.Audience, e.Links = notify.NewAudience(t.file.ListServicesOf(destination)), nil
	}
	return e
}

// send sends the event to all destinations at once, prints their answers, and returns those that accepted.
func (t *alertTest) send(ctx context.Context, to []notify.Destination) (accepted []notify.Destination) {
	lines := make([]string, len(to))
	errs := make([]error, len(to))
	var wg sync.WaitGroup
	for i, d := range to {
		wg.Go(func() {
			ctx, cancel := context.WithTimeoutCause(ctx, t.timeout, probes.NewTimeout("no answer", t.timeout))
			defer cancel()

			began := time.Now()
			errs[i] = d.Send(ctx, t.eventFor(d.Name()))
			lines[i] = formatAttempt(errs[i], time.Since(began))
		})
	}
	wg.Wait()

	w := tabwriter.NewWriter(t.out, 0, 0, 2, ' ', 0)
	for i, d := range to {
		fmt.Fprintf(w, "%s\t%s\t%s\n", d.Name(), t.event.Action, replaceUnprintable(lines[i]))
		if errs[i] == nil {
			accepted = append(accepted, d)
		}
	}
	w.Flush()
	return accepted
}

// ping tries the dead-man switch.
func (t *alertTest) ping(ctx context.Context, to post.Config) bool {
	c, err := post.New(to)
	began := time.Now()
	if err == nil {
		_, err = c.Post(ctx, nil, nil)
	}

	fmt.Fprintf(t.out, "dead_man  ping  %s\n", replaceUnprintable(formatAttempt(err, time.Since(began))))
	return err == nil
}

// formatAttempt describes the result of an attempt, and whether a retry can help.
func formatAttempt(err error, took time.Duration) string {
	if err == nil {
		return "accepted after " + duration.Format(took, duration.Precise)
	}

	advice := "a real alert would be retried"
	if failure, ok := errors.AsType[*notify.Error](err); ok && !failure.Rejected {
		advice += "; if this one has arrived anyway, close it by hand"
	}
	if daemon.IsPermanent(err) {
		advice = "it will be refused again: check the configuration"
	}
	return fmt.Sprintf("NOT accepted: %s (%s)", strings.ReplaceAll(err.Error(), "\n", "; "), advice)
}
