package demo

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
	"mailquorum/internal/mailsim"
	"mailquorum/internal/vote"
	"mailquorum/internal/wording"
)

// storyFile is the file of the README, with the names of the simulated hosts.
const storyFile = `accounts:
  inside: {username: canary@example.test, smtp: mail.tenant.test, imap: mail.tenant.test}
  relay:  {username: canary@relay.test, address: canary@relay.test, smtp: mail.relay.test}
domains:
  example.test: {account: inside, outside: [relay, regions], gateway: mimecast}
destinations:
  on-call: {type: pagerduty}
  tickets: {type: mail, to: spare@outside-1.test}
alerts: {page: [on-call], ticket: [tickets], for: 2m}
dead_man: {}
controls: [tls://control-1.test, tls://control-2.test, tls://control-3.test]
regions:
  eu-west:  {address: eu-west.monitor.test}
  us-east:  {address: us-east.monitor.test}
  ap-south: {address: ap-south.monitor.test}
`

const (
	pageRegion = "eu-west"  // its status page is shown
	cutRegion  = "ap-south" // its network fails
	cutHost    = cutRegion + ".monitor.test"
)

// storyStart is fixed, because the schedule of test messages follows the clock.
var storyStart = time.Date(2026, 12, 15, 9, 0, 0, 0, time.UTC)

// patience is how long the story waits for any event, in virtual time.
const patience = 15 * time.Minute

// lineWidth is the most columns that the story prints.
const lineWidth = 100

// story plays a fault that wakes nobody, and an outage that does. It needs virtual time.
type story struct {
	w   *World
	out io.Writer

	pageHost atomic.Pointer[Host] // that of pageRegion, once all regions have joined

	mu      sync.Mutex
	notices []incident.Notice // without those that a second coordinator repeats
	isOver  bool              // from then on, notices are printed
}

// newStory sets the virtual clock to storyStart, and makes the story's world in dir. The caller closes that.
func newStory(out io.Writer, dir, version string) (s *story, err error) {
	time.Sleep(time.Until(storyStart))

	s = &story{out: out}
	s.w, err = NewWorld(Options{
		Dir:     dir,
		File:    storyFile,
		Transit: time.Second,
		Version: version,
		Observe: s.addNotice,
		Buttons: buttons(),
	})
	return s, err
}

// play starts the hosts and tells the story. It stops at the first event that is not as expected.
func (s *story) play(ctx context.Context) error {
	for _, chapter := range []func(context.Context) error{s.playSetup, s.playIsolation, s.playOutage, s.playRecovery} {
		if err := chapter(ctx); err != nil {
			return err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.isOver = true
	return nil
}

func (s *story) playSetup(ctx context.Context) error {
	s.printHeading("One file describes the monitor")
	for line := range strings.Lines(storyFile) {
		fmt.Fprint(s.out, "  ", line)
	}

	if err := s.w.StartCluster(ctx); err != nil {
		return fmt.Errorf("starting the regions: %w", err)
	}
	s.pageHost.Store(s.w.Hosts[pageRegion])

	if err := await(ctx, "mail arrives in all regions", func() bool { return s.w.isShownByAll(upEverywhere) }); err != nil {
		return err
	}
	s.say("Three regions send test messages to, from and within %s. They all arrive.", Domain)
	return nil
}

func (s *story) playIsolation(ctx context.Context) error {
	s.printHeading("One region's network fails")
	s.w.Hosts[cutRegion].SetDown(true)
	s.say("%s can reach neither the mail servers nor the other regions.", cutRegion)

	if err := pause(ctx, 3*time.Minute); err != nil { // longer than alerts.for
		return err
	}

	s.w.Hosts[cutRegion].SetDown(false)
	s.say("Its network is back.")
	if err := await(ctx, cutRegion+" is back", func() bool { return s.w.isShownByAll(upEverywhere) }); err != nil {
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

func (s *story) playOutage(ctx context.Context) error {
	s.printHeading("The gateway holds mail")
	s.w.Gateway.Set(mailsim.Hold)
	s.say("The gateway still accepts every message with 250, but delivers none.")

	if err := await(ctx, "an alert is sent", func() bool { return len(s.w.Pager.Incidents()) > 0 }); err != nil {
		return err
	}
	s.say("The regions agree, and PagerDuty gets one alert:")
	s.quote(s.w.Pager.Incidents()[0].Summary)

	bothAreDown := func() bool { return s.w.isShownByAll(isDown, Inbound, Outbound) && s.w.isShownByAll(isUp, Internal) }
	if err := await(ctx, "only internal mail works", bothAreDown); err != nil {
		return err
	}
	s.say("The status page shows that incoming and outgoing email are delayed. Internal email works.")

	return pause(ctx, 6*time.Minute) // so that several test messages are held
}

func (s *story) playRecovery(ctx context.Context) error {
	s.printHeading("The gateway releases the mail")
	s.w.Gateway.Release()
	s.say("The gateway delivers its queue.")

	if err := await(ctx, "the alert is resolved", func() bool { return !s.w.Pager.Incidents()[0].Open() }); err != nil {
		return err
	}
	if err := s.expectAlerts(1); err != nil {
		return err
	}
	s.say("Mail is flowing again, and the alert is resolved.")

	isCounted := func() bool { in := s.outage(); return in.Final && in.Mail.Sent > 0 && in.Mail.Lost == 0 }
	if err := await(ctx, "no test message is lost", isCounted); err != nil {
		return err
	}
	s.say("Test messages during the outage: %s.", wording.MailSummary(s.outage().Tally))

	if err := await(ctx, "the headers show where the mail waited", func() bool { return len(s.outage().Waits) > 0 }); err != nil {
		return err
	}
	s.say("The incident now says what the Received headers suggest:")
	s.quote(wording.Responsibility(s.outage())[0])
	return nil
}

// await waits until an event is seen. It fails if that takes longer than patience, or if ctx ends.
func await(ctx context.Context, event string, isSeen func() bool) error {
	for end := time.Now().Add(patience); !isSeen(); time.Sleep(time.Second) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Now().After(end) {
			return fmt.Errorf("expected, but not seen: %s", event)
		}
	}
	return nil
}

// pause lets a time pass that is shorter than patience. It fails if ctx ends.
func pause(ctx context.Context, d time.Duration) error {
	end := time.Now().Add(d)
	return await(ctx, "the end of a pause", func() bool { return !time.Now().Before(end) })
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

// addNotice records a coordinator's notice. After the story it prints it too, so that users see what their own faults cause.
func (s *story) addNotice(_ string, n incident.Notice) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.notices, func(o incident.Notice) bool { return o.Kind == n.Kind && o.Alert == n.Alert }) {
		return
	}

	s.notices = append(s.notices, n)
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

// isShownByAll reports whether a coordinator runs, and ok holds for each one's view of the services.
// Without names, those are all of them.
func (w *World) isShownByAll(ok func(api.Service) bool, services ...string) bool {
	coordinators := w.Coordinators()
	for _, c := range coordinators {
		for _, s := range c.Status().Services {
			if (len(services) == 0 || slices.Contains(services, s.Name)) && !ok(s) {
				return false
			}
		}
	}
	return len(coordinators) > 0
}

func isUp(s api.Service) bool   { return s.State == api.Up }
func isDown(s api.Service) bool { return s.State == api.Down }

func upEverywhere(s api.Service) bool {
	dissents := func(r api.Region) bool { return !r.Fresh || r.Vote.Opinion != vote.Up }
	return s.State == api.Up && !slices.ContainsFunc(s.Regions, dissents)
}
