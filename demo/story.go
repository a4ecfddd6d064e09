package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/mitchellh/go-wordwrap"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

// pageRegion is the region whose status page is shown.
const pageRegion = "eu-west"

// storyStart is fixed, because the schedule of test messages follows the clock.
var storyStart = time.Date(2026, 12, 15, 9, 0, 0, 0, time.UTC)

// These are the times of the faults, after storyStart. The region's lasts longer than alerts.for. The healthy times
// around it set it apart from the outage on the status page.
const (
	cutAt     = 4 * time.Minute
	restoreAt = 9 * time.Minute
	holdAt    = 15 * time.Minute
	releaseAt = 21 * time.Minute
)

// lineWidth is the most columns that the story prints.
const lineWidth = 100

// story plays a fault that wakes nobody, and an outage that does. It needs virtual time.
type story struct {
	w       *cluster.World
	out     io.Writer
	domains int

	pageHost atomic.Pointer[cluster.Host] // that of pageRegion, once all regions have joined

	mu          sync.Mutex
	transitions []incident.Transition // without those that a second coordinator repeats
	isOver      bool                  // from then on, transitions are printed
}

// newStory sets the virtual clock to storyStart, and makes the story's world in dir. The caller closes that.
func newStory(out io.Writer, dir string, domains int) (s *story, err error) {
	time.Sleep(time.Until(storyStart))

	s = &story{out: out, domains: domains}
	file := cluster.ReferenceFile
	if domains > 1 {
		file = strings.ReplaceAll(cluster.CustomersFile(domains), "gateway: acme", "gateway: mimecast")
	}
	s.w, err = cluster.NewWorld(cluster.Options{
		Dir:     dir,
		File:    file,
		Transit: time.Second,
		Version: "demo",
		Observe: s.addTransition,
		Buttons: cluster.Buttons(),
	})
	return s, err
}

// play starts the hosts and tells the story. It stops at the first event that is not as expected.
func (s *story) play(ctx context.Context) error {
	chapters := []func(context.Context) error{s.playSetup, s.playOneRegion, s.playOutage, s.playRecovery}
	if s.domains > 1 {
		chapters = []func(context.Context) error{s.playTurns, s.playSharedOutage}
	}
	for _, chapter := range chapters {
		if err := chapter(ctx); err != nil {
			return err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.isOver = true
	return nil
}

func (s *story) startHosts(ctx context.Context) error {
	if err := s.w.StartCluster(ctx); err != nil {
		return fmt.Errorf("starting the regions: %w", err)
	}
	s.pageHost.Store(s.w.Hosts[pageRegion])
	return nil
}

func (s *story) playSetup(ctx context.Context) error {
	s.printHeading("One file describes the monitor")
	for line := range strings.Lines(cluster.ReferenceFile) {
		fmt.Fprint(s.out, "  ", line)
	}

	if err := s.startHosts(ctx); err != nil {
		return err
	}

	isUp := func() bool { return s.w.IsShownByAll(cluster.IsUpEverywhere) }
	if err := cluster.Await(ctx, "mail arrives in all regions", isUp); err != nil {
		return err
	}
	s.say("Three regions send test messages to, from and within %s.", cluster.Domain)
	return s.printVotes(ctx, "All arrive. These are the votes on inbound mail:", 0)
}

// playOneRegion lets a region fail that can still vote, so that the others must outvote it.
func (s *story) playOneRegion(ctx context.Context) error {
	if err := pauseUntil(ctx, cutAt); err != nil {
		return err
	}
	s.printHeading("One region loses its way to the provider")
	s.w.CutFromTenant(cluster.CutRegion, true)
	s.say("%s cannot reach the mailbox provider. It still reaches the other regions, and votes.", cluster.CutRegion)

	if err := pauseUntil(ctx, restoreAt); err != nil {
		return err
	}
	if err := s.printVotes(ctx, "One region sees inbound mail fail, and is outvoted:", 1); err != nil {
		return err
	}

	st := s.w.Hosts[pageRegion].Parts().Coordinator.Overview()
	headline, detail := wording.StatusHeadline(st, st.Domains())
	s.say("The status page says:")
	s.quote(headline + ". " + detail)

	s.w.CutFromTenant(cluster.CutRegion, false)
	isBack := func() bool { return s.w.IsShownByAll(cluster.IsUpEverywhere) }
	if err := cluster.Await(ctx, cluster.CutRegion+" is back", isBack); err != nil {
		return err
	}
	s.say("%s is back. Nobody was woken.", cluster.CutRegion)

	if err := pauseUntil(ctx, holdAt); err != nil {
		return err
	}
	return s.expectAlerts(0)
}

func (s *story) holdUntilAlert(ctx context.Context) error {
	s.printHeading("The gateway holds mail")
	s.w.Gateway.Set(mailsim.Hold)
	s.say("The gateway still accepts every message with 250, but delivers none.")
	return cluster.Await(ctx, "an alert is sent", func() bool { return len(s.w.Pager.Incidents()) > 0 })
}

func (s *story) printAlert() {
	s.say("PagerDuty gets one alert:")
	s.quote(s.w.Pager.Incidents()[0].Summary)
}

func (s *story) playOutage(ctx context.Context) error {
	if err := s.holdUntilAlert(ctx); err != nil {
		return err
	}
	if err := s.printVotes(ctx, "The regions agree that inbound mail has stopped:", 3); err != nil {
		return err
	}
	s.printAlert()

	bothAreDown := func() bool {
		return s.w.IsShownByAll(cluster.IsDown, cluster.Inbound, cluster.Outbound) &&
			s.w.IsShownByAll(cluster.IsUp, cluster.Internal)
	}
	if err := cluster.Await(ctx, "only internal mail works", bothAreDown); err != nil {
		return err
	}
	return pauseUntil(ctx, releaseAt)
}

func (s *story) playRecovery(ctx context.Context) error {
	s.printHeading("The gateway releases the mail")
	s.w.Gateway.Release(mailsim.Out)
	s.w.Gateway.Drain(mailsim.OldestFirst(5 * time.Minute))
	s.w.Gateway.Set(mailsim.Normal)

	isResolved := func() bool { return !s.w.Pager.Incidents()[0].Open() }
	if err := cluster.Await(ctx, "the alert is resolved", isResolved); err != nil {
		return err
	}
	if err := s.expectAlerts(1); err != nil {
		return err
	}
	s.say("New mail arrives again, and the alert is resolved. Some held mail is still in the queue.")

	isOver := func() bool {
		in := s.outage()
		return in.Final && in.Mail.NotArrived() == 0 && len(in.Waits) > 0
	}
	if err := cluster.Await(ctx, "the backlog is over", isOver); err != nil {
		return err
	}
	return s.printResult()
}

// printResult gives the figures of the outage, and what its Received headers suggest.
func (s *story) printResult() error {
	in := s.outage()
	m, downtime := in.Mail, in.Longest().Downtime
	if downtime == 0 || m.OnTime+m.Delayed != m.Sent {
		return fmt.Errorf("expected some downtime and no loss, but got %v and %+v", downtime, m)
	}

	s.say("The backlog is over. This is the result:")
	s.printBlock(fmt.Sprintf("downtime       %s\nlongest delay  %s\nlost           %d of %d test messages\n",
		duration.Format(downtime, duration.Words), duration.Format(m.Longest, duration.Precise), m.Lost, m.Sent))
	wait, _ := in.LongestWait()
	s.quote(wording.Suggestion(wait))
	return nil
}

// emptyColumns matches the room that a table of votes leaves for a server's reply. This story has none.
var emptyColumns = regexp.MustCompile(` {10,}`)

// printVotes waits until so many regions see inbound mail fail, and all others see it work. It then says a sentence,
// and prints the votes as `mailquorum status` does, with each region's last delivery time.
func (s *story) printVotes(ctx context.Context, sentence string, failing int) error {
	var inbound api.Service
	isAsExpected := func() bool {
		services := s.w.Hosts[pageRegion].Parts().Coordinator.Overview().Services
		inbound = services[slices.IndexFunc(services, func(v api.Service) bool { return v.Name == cluster.Inbound })]

		count := map[vote.Opinion]int{}
		for _, g := range inbound.Regions {
			if g.Latency > 0 {
				count[g.Vote.Opinion]++
			}
		}
		return count[vote.Down] == failing && count[vote.Up] == inbound.N-failing
	}
	if err := cluster.Await(ctx, fmt.Sprint(failing, " of the regions see inbound mail fail"), isAsExpected); err != nil {
		return err
	}

	var table strings.Builder
	columns := tabwriter.NewWriter(&table, 0, 0, 3, ' ', 0)
	for line := range strings.Lines(inbound.VoteTable) {
		line = emptyColumns.ReplaceAllString(strings.TrimSpace(line), "  ")
		isOfLine := func(g api.Region) bool { return strings.HasPrefix(line, g.Name+" ") }
		if i := slices.IndexFunc(inbound.Regions, isOfLine); i >= 0 {
			line += "\tlast delivery took " + duration.Format(inbound.Regions[i].Latency, duration.Precise)
		}
		fmt.Fprintln(columns, line)
	}
	columns.Flush()

	s.say("%s", sentence)
	s.printBlock(table.String())
	return nil
}

func (s *story) playTurns(ctx context.Context) error {
	s.printHeading(fmt.Sprintf("A service provider has %d domains behind one gateway", s.domains))
	if err := s.startHosts(ctx); err != nil {
		return err
	}
	s.say("The domains take turns at being tested. The status page draws their test messages together.")
	return pauseUntil(ctx, 10*time.Minute)
}

// playSharedOutage leaves the gateway holding mail, so that the user can look at the outage.
func (s *story) playSharedOutage(ctx context.Context) error {
	if err := s.holdUntilAlert(ctx); err != nil {
		return err
	}
	s.printAlert()
	s.say("The status page sets the domains whose own test messages fail apart from any for which that is inferred.")
	return s.expectAlerts(1)
}

// pauseUntil waits until some time after storyStart, which must be less than 15 minutes away. It fails if ctx ends.
func pauseUntil(ctx context.Context, d time.Duration) error {
	end := storyStart.Add(d)
	return cluster.Await(ctx, "the end of a pause", func() bool { return !time.Now().Before(end) })
}

func (s *story) expectAlerts(want int) error {
	if got := len(s.w.Pager.Incidents()); got != want {
		return fmt.Errorf("expected %s, but PagerDuty has %d", wording.Count(want, "alert"), got)
	}
	return nil
}

// outage returns the gateway's incident as pageRegion has it, or an empty one.
func (s *story) outage() api.Incident {
	if c := s.w.Hosts[pageRegion].Parts().Coordinator; c != nil {
		for _, in := range c.Incidents() {
			if in.IsDelivery() {
				return in
			}
		}
	}
	return api.Incident{}
}

// addTransition records a coordinator's transition. After the story it prints it too, so that users see what their own
// faults cause.
func (s *story) addTransition(_ string, n incident.Transition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isSame := func(o incident.Transition) bool { return o.Kind == n.Kind && o.Alert == n.Alert }
	if slices.ContainsFunc(s.transitions, isSame) {
		return
	}

	s.transitions = append(s.transitions, n)
	if text := cmp.Or(n.Text, n.Message.Summary); s.isOver && text != "" {
		s.say("%s", text)
	}
}

func (s *story) printHeading(title string) { fmt.Fprintf(s.out, "\n── %s\n", title) }

// say prints an event with the time of the monitor's clock.
func (s *story) say(format string, args ...any) {
	io.WriteString(s.out, wrap(time.Now().UTC().Format("15:04  "), "       ", fmt.Sprintf(format, args...)))
}

// quoteMargin marks the monitor's own words and figures.
const quoteMargin = "       │ "

// quote prints some sentences of the monitor.
func (s *story) quote(text string) { io.WriteString(s.out, wrap(quoteMargin, quoteMargin, text)) }

// printBlock is quote for lines whose columns must stay as they are.
func (s *story) printBlock(text string) {
	for line := range strings.Lines(text) {
		io.WriteString(s.out, quoteMargin+line)
	}
}

// wrap breaks a text into lines of at most lineWidth columns. The first begins with first, and the others with margin.
func wrap(first, margin, text string) string {
	lines := wordwrap.WrapString(strings.Join(strings.Fields(text), " "), uint(lineWidth-len([]rune(margin))))
	return first + strings.ReplaceAll(lines, "\n", "\n"+margin) + "\n"
}
