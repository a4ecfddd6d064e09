package region

import (
	"slices"
	"testing"
	"time"

	"mailquorum/agent/pace"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

type emptyJournal struct{}

func (emptyJournal) All(_, _ time.Time, _ func(probes.Canary)) error     { return nil }
func (emptyJournal) EachUnfinished(time.Time, func(probes.Canary)) error { return nil }

func newRegion(t *testing.T, routes ...Route) *Region {
	t.Helper()
	g, err := New(at(0), Config{
		Roster:      wiretest.NewRoster([]string{"mail"}, "here"),
		Routes:      routes,
		Mailboxes:   []Mailbox{{Name: "box"}},
		Retention:   roster.TrackedFor,
		IsSettingUp: func(int) bool { return false },
	}, Past{Journal: emptyJournal{}})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func begin(g *Region, now time.Time) *Submission {
	c := probes.Canary{ID: probes.NewID(), Route: g.routes[0].track.route, Sent: now}
	return g.BeginSubmission(g.PrepareCanary(pace.Due{}, c))
}

func refusal(code int, enhanced, text string) *probes.Error {
	err := &probes.Error{Stage: probes.StageEnvelope, Reply: probes.Reply{Code: code, Enhanced: enhanced, Text: text}}
	err.Outcome, err.Hint = probes.ClassifyRefusal(err.Stage, err.Reply.String())
	return err
}

func TestWhoseFaultAFailedSubmissionIs(t *testing.T) {
	silence := &probes.Error{Stage: probes.StageConnect, Outcome: probes.Failed}
	deferral, policy := refusal(451, "4.3.0", "later"), refusal(550, "5.7.1", "no")
	for name, c := range map[string]struct {
		isDirect, hasWorked, isOffline bool
		attempt                        Attempt
		want                           probes.Outcome
	}{
		"silence":                            {attempt: Attempt{Err: silence}, want: probes.Failed},
		"silence behind our firewall":        {attempt: Attempt{Err: silence, Diagnosis: Diagnosis{IsOurs: true}}, want: probes.Unknown},
		"silence while the controls fail":    {isOffline: true, attempt: Attempt{Err: silence}, want: probes.Unknown},
		"a reply while the controls fail":    {isOffline: true, hasWorked: true, attempt: Attempt{Err: deferral}, want: probes.Failed},
		"a deferral of the first mail":       {attempt: Attempt{Err: deferral}, want: probes.Throttled},
		"the same, and the backup greylists": {attempt: Attempt{Err: deferral, IsBackupGreylisting: true}, want: probes.Failed},
		"the policy of our own server":       {hasWorked: true, attempt: Attempt{Err: policy}, want: probes.Policy},
		"an MX that never took our mail":     {isDirect: true, attempt: Attempt{Err: policy}, want: probes.Policy},
		"an MX that used to take it":         {isDirect: true, hasWorked: true, attempt: Attempt{Err: policy}, want: probes.Failed},
	} {
		g := newRegion(t, Route{IsDirect: c.isDirect})
		if c.hasWorked {
			g.RecordSubmission(at(2), begin(g, at(1)), Attempt{Accepted: at(2)})
		}
		if c.isOffline {
			g.RecordControls(at(3), 0, 3)
		}

		g.RecordSubmission(at(5), begin(g, at(4)), c.attempt)
		if resolved := g.TakeChanges().Resolved; len(resolved) != 1 || resolved[0].Outcome != c.want {
			t.Errorf("%s: resolved %+v, want one that is %v", name, resolved, c.want)
		}
	}
}

func TestMailThatIsFasterThanTheReplyStaysDelivered(t *testing.T) {
	g := newRegion(t, Route{})
	s := begin(g, at(1))
	g.RecordSighting(at(2), s.flight.Canary, seen(at(2), 1, false), nil)
	g.RecordSubmission(at(3), s, Attempt{Accepted: at(3), QueueID: "4F2", AnnouncedID: "<other@relay.test>"})

	changes := g.TakeChanges()
	last := changes.Store[len(changes.Store)-1]
	if len(changes.Resolved) != 1 || last.Outcome != probes.Delivered || last.QueueID != "4F2" || last.ArrivedMessageID != "" {
		t.Errorf("%d outcomes, and the last state is %+v; want one, delivered with its queue ID", len(changes.Resolved), last)
	}
}

func TestTheMostUrgentFaultsComeFirst(t *testing.T) {
	g := newRegion(t, Route{Account: "sender"})
	refused := &probes.Error{Stage: probes.StageAuth, Outcome: probes.AuthFailed}
	g.RecordSubmission(at(2), begin(g, at(1)), Attempt{Err: refused})
	g.RecordFailedScan(at(3), box, refused, Diagnosis{})

	var got []vote.Part
	for _, f := range g.Faults(at(4), Faults{{Part: vote.PartCertificate}, {Part: vote.PartControl}, {Part: vote.PartPath}}, Breakdown{}) {
		got = append(got, f.Part)
	}
	if want := []vote.Part{vote.PartPath, vote.PartMailbox, vote.PartRoute, vote.PartControl, vote.PartCertificate}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

type unfinishedJournal struct {
	emptyJournal
	canary probes.Canary
}

func (j unfinishedJournal) EachUnfinished(_ time.Time, f func(probes.Canary)) error {
	f(j.canary)
	return nil
}

func TestMailToAReplacedMailboxIsGivenUp(t *testing.T) {
	for _, c := range []struct {
		sentTo, plus, nowTo string
		isGivenUp           bool
	}{
		{"old@example.com", "", "new@example.com", true},
		{"canary@example.com", "", "canary@example.com", false},
		{"canary@example.com", "", "Canary@example.com", false},
		{"canary+x7@example.com", "x7", "canary@example.com", false},
		{"canary+1f@example.com", "", "canary+{tag}@example.com", false},
	} {
		ro := wiretest.NewRoster([]string{"mail"}, "here")
		canary := probes.Canary{
			ID: probes.NewID(), Route: ro.Services[0].Routes[0].Name, Sent: at(1), Outcome: probes.InFlight,
			To: c.sentTo, Plus: c.plus,
		}
		g, err := New(at(60), Config{
			Roster:      ro,
			Routes:      []Route{{To: c.nowTo}},
			Mailboxes:   []Mailbox{{Name: "box"}},
			Retention:   roster.TrackedFor,
			IsSettingUp: func(int) bool { return false },
		}, Past{Journal: unfinishedJournal{canary: canary}})
		if err != nil {
			t.Fatal(err)
		}

		isUnknown := func(c probes.Canary) bool { return c.Outcome == probes.Unknown && !c.IsScan }
		if got := slices.ContainsFunc(g.TakeChanges().Store, isUnknown); got != c.isGivenUp {
			t.Errorf("mail to %s is given up = %t when the route goes to %s, want %t", c.sentTo, got, c.nowTo, c.isGivenUp)
		}
	}
}

func TestMissingMailIsGivenUpWhenItsBouncesAreNoLongerRead(t *testing.T) {
	for isRead, bounces := range map[bool][]int{true: {0}, false: nil} {
		ro := wiretest.NewRoster([]string{"mail"}, "here")
		canary := probes.Canary{
			ID: probes.NewID(), Route: ro.Services[0].Routes[0].Name, Sent: at(1), Outcome: probes.Lost, Stage: probes.StageTransit,
		}
		g, err := New(at(600), Config{
			Roster:      ro,
			Routes:      []Route{{Bounces: bounces}},
			Mailboxes:   []Mailbox{{Name: "box"}},
			Retention:   roster.TrackedFor,
			IsSettingUp: func(int) bool { return false },
		}, Past{Journal: unfinishedJournal{canary: canary}})
		if err != nil {
			t.Fatal(err)
		}

		isGivenUp := func(c probes.Canary) bool { return c.ID == canary.ID && c.Stage == probes.StageRetrieve }
		if got := slices.ContainsFunc(g.TakeChanges().Store, isGivenUp); got == isRead {
			t.Errorf("the mail is given up = %t while its bounces are read = %t", got, isRead)
		}
	}
}
