package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

// pageRegion is the region whose status page is shown.
const pageRegion = "eu-west"

// storyStart is fixed, because the schedule of test messages follows the clock.
var storyStart = time.Date(2026, 12, 15, 9, 0, 0, 0, time.UTC)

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
	chapters := []func(context.Context) error{s.playSetup, s.playIsolation, s.playOutage, s.playRecovery}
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
	s.say("Three regions send test messages to, from and within %s. They all arrive.", cluster.Domain)
	return nil
}

func (s *story) playIsolation(ctx context.Context) error {
	s.printHeading("One region's network fails")
	s.w.Hosts[cluster.CutRegion].SetDown(true)
	s.say("%s can reach neither the mail servers nor the other regions.", cluster.CutRegion)

	if err := pause(ctx, 3*time.Minute); err != nil { // longer than alerts.for
		return err
	}

	s.w.Hosts[cluster.CutRegion].SetDown(false)
	s.say("Its network is back.")
	isBack := func() bool { return s.w.IsShownByAll(cluster.IsUpEverywhere) }
	if err := cluster.Await(ctx, cluster.CutRegion+" is back", isBack); err != nil {
		return err
	}

	// The region needs up to two minutes to get its vote back. The story goes on at the same time in each run.
	if err := pause(ctx, time.Until(storyStart.Add(6*time.Minute))); err != nil {
		return err
	}
	if err := s.expectAlerts(0); err != nil {
		return err
	}
	s.say("No alert was sent, because the other two regions saw the mail flow.")
	return nil
}

func (s *story) holdUntilAlert(ctx context.Context) error {
	s.printHeading("The gateway holds mail")
	s.w.Gateway.Set(mailsim.Hold)
	s.say("The gateway still accepts every message with 250, but delivers none.")

	if err := cluster.Await(ctx, "an alert is sent", func() bool { return len(s.w.Pager.Incidents()) > 0 }); err != nil {
		return err
	}
	s.say("The regions agree, and PagerDuty gets one alert:")
	s.quote(s.w.Pager.Incidents()[0].Summary)
	return nil
}

func (s *story) playOutage(ctx context.Context) error {
	if err := s.holdUntilAlert(ctx); err != nil {
		return err
	}

	bothAreDown := func() bool {
		return s.w.IsShownByAll(cluster.IsDown, cluster.Inbound, cluster.Outbound) &&
			s.w.IsShownByAll(cluster.IsUp, cluster.Internal)
	}
	if err := cluster.Await(ctx, "only internal mail works", bothAreDown); err != nil {
		return err
	}
	s.say("The status page shows that inbound and outbound mail is stuck, and that internal mail works.")

	return pause(ctx, 4*time.Minute) // so that several test messages are held
}

func (s *story) playRecovery(ctx context.Context) error {
	s.printHeading("The gateway releases the mail")
	s.w.Gateway.Release(mailsim.Out)
	s.w.Gateway.Drain(mailsim.OldestFirst(7 * time.Minute))
	s.w.Gateway.Set(mailsim.Normal)
	s.say("The gateway delivers new mail again, but works off its inbound queue only slowly.")

	isResolved := func() bool { return !s.w.Pager.Incidents()[0].Open() }
	if err := cluster.Await(ctx, "the alert is resolved", isResolved); err != nil {
		return err
	}
	if err := s.expectAlerts(1); err != nil {
		return err
	}
	s.say("Mail is working again, and the alert is resolved.")

	hasMails := func(n int) func() bool { return func() bool { return len(s.w.Outside1.Deliveries()) >= n } }
	if err := cluster.Await(ctx, "a ticket about the backlog", hasMails(1)); err != nil {
		return err
	}
	s.say("A ticket follows the backlog, and the public view tells the users:")
	s.quote(wording.JudgeLoss(s.outage(), time.Now().UTC()).Advice)

	if err := cluster.Await(ctx, "the ticket is resolved", hasMails(2)); err != nil {
		return err
	}
	_, summary, _ := strings.Cut(s.w.Outside1.Deliveries()[1].Subject, "resolved: ")
	s.say("The ticket is resolved:")
	s.quote(summary)

	hasWaits := func() bool { return len(s.outage().Waits) > 0 }
	if err := cluster.Await(ctx, "the headers show where the mail waited", hasWaits); err != nil {
		return err
	}
	s.say("The incident now says what the Received headers suggest:")
	s.quote(wording.Responsibility(s.outage())[0])
	return nil
}

func (s *story) playTurns(ctx context.Context) error {
	s.printHeading(fmt.Sprintf("A service provider has %d domains behind one gateway", s.domains))
	if err := s.startHosts(ctx); err != nil {
		return err
	}
	s.say("The domains take turns at being tested. The status page draws their test messages together.")
	return pause(ctx, 10*time.Minute)
}

// playSharedOutage leaves the gateway holding mail, so that the user can look at the outage.
func (s *story) playSharedOutage(ctx context.Context) error {
	if err := s.holdUntilAlert(ctx); err != nil {
		return err
	}
	s.say("The status page sets the domains whose own test messages fail apart from any for which that is inferred.")
	return s.expectAlerts(1)
}

// pause lets a time pass that is under 15 minutes. It fails if ctx ends.
func pause(ctx context.Context, d time.Duration) error {
	end := time.Now().Add(d)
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

// quote prints the monitor's own words.
func (s *story) quote(text string) {
	const margin = "       │ "
	io.WriteString(s.out, wrap(margin, margin, text))
}

// wrap breaks a text into lines of at most lineWidth columns. The first begins with first, and the others with margin.
func wrap(first, margin, text string) (lines string) {
	line := first
	for i, word := range strings.Fields(text) {
		switch {
		case i == 0:
			line += word
		case len([]rune(line+" "+word)) > lineWidth:
			lines += line + "\n"
			line = margin + word
		default:
			line += " " + word
		}
	}
	return lines + line + "\n"
}
