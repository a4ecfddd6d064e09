package web

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// withMessage returns a source with one test message, which change alters, and the path of its page. Unchanged, the
// message has waited 90 seconds at the gateway.
func withMessage(change func(*api.Message)) (fixed, string) {
	f := domainOutage(1)
	sent := f.status.Now.Add(-2 * time.Hour)
	c := probes.Canary{
		ID: probes.ID{1}, Service: "d0.test-inbound", Outcome: probes.Late, Latency: 100 * time.Second,
		Sent: sent, Accepted: sent.Add(time.Second), Seen: sent.Add(100 * time.Second), Resolved: sent.Add(100 * time.Second),
		From: "canary@posteo.test", To: "canary-<secret>@d0.test", MessageID: "<mq1@posteo.test>", QueueID: "4Xk2Lm",
		Reply:   probes.Reply{Code: 250, Text: "queued as 4Xk2Lm"},
		Timings: []probes.Timing{{Stage: probes.StageConnect, Duration: 200 * time.Millisecond}},
		TLS:     probes.TLSFacts{Version: "TLS 1.3", Verified: true, NotAfter: sent.AddDate(0, 2, 0)},
		Auth:    probes.AuthResults{SPF: "pass", DKIM: "fail"},
		Folder:  "INBOX",
		Hops: []probes.Hop{
			{By: "out.posteo.test", At: sent, ID: "4Xk2Lm"},
			{By: "mx.acme.test", At: sent.Add(3 * time.Second), ID: "uk-41", TLS: probes.WithTLS},
			{By: "ahead", At: sent.Add(time.Hour)},
			{By: "undated"},
			{By: "store", At: sent.Add(93 * time.Second)},
		},
	}
	f.message = api.Message{
		Canary:  api.Canary{ID: c.ID, Service: c.Service, Region: "eu", Sent: sent, Fate: api.FateDelayed, Latency: c.Latency},
		Details: c,
		Path:    f.status.Services[2].Path,
		Owners:  []roster.Provider{providers[0], providers[3], {}, {}, {}},
		Usual:   4 * time.Second,
	}
	change(&f.message)
	return f, "/" + messageLink(f.message.Canary)
}

func TestTheMessagePageSaysWhatHappenedAndWhy(t *testing.T) {
	fail := func(m *api.Message, fate api.Fate, o probes.Outcome, stage probes.Stage) *probes.Canary {
		m.Fate, m.Details.Outcome, m.Details.Stage, m.Details.Hops = fate, o, stage, nil
		return &m.Details
	}
	noUser := probes.Reply{Code: 550, Enhanced: "5.1.1", Text: "no such user"}

	for name, c := range map[string]struct {
		change func(*api.Message)
		wants  []string
	}{
		"late": {func(*api.Message) {}, []string{
			"was late: it took 1 min 40 s", "Inbound mail of d0.test, sent from eu at 08:00:00 UTC. Delivery usually takes 4 s.",
			"Its longest step took 1 min 30 s: Acme → store.", "received by mx.acme.test, with TLS", "Queue ID at Acmeuk-41",
			"Message-ID&lt;mq1@posteo.test&gt;", "A part of an address is secret", "Reply250 queued as 4Xk2Lm", "FolderINBOX",
			"TLS 1.3, certificate valid until 22 January 2027", "SPF pass DKIM fail DMARC not reported",
			"../../../?domain=d0.test&amp;period=2h&amp;at=2026-11-22T08:00#lanes",
		}},
		"junk": {
			func(m *api.Message) {
				m.Fate, m.Details.Outcome, m.Details.Folder = api.FateOnTime, probes.Junked, "Junk"
			},
			[]string{"but in the junk folder", "FolderJunk"},
		},
		"refused": {
			func(m *api.Message) { fail(m, api.FateFailed, probes.Failed, probes.StageEnvelope).Reply = noUser },
			[]string{"was refused", "At the step MAIL FROM and RCPT TO, the server answered: 550 5.1.1 no such user", "this step failed"},
		},
		"unreachable": {
			func(m *api.Message) {
				c := fail(m, api.FateFailed, probes.Failed, probes.StageConnect)
				c.Reply, c.Error = probes.Reply{}, "connection refused"
			},
			[]string{"The error was: connection refused", "Errorconnection refused"},
		},
		"bounced": {
			func(m *api.Message) {
				c := fail(m, api.FateFailed, probes.Bounced, probes.StageTransit)
				c.Reply, c.Remote = noUser, "mx.acme.test"
			},
			[]string{"came back as a bounce: 550 5.1.1 no such user", "Refused bymx.acme.test", "until the bounce came"},
		},
		"not arrived": {
			func(m *api.Message) { fail(m, api.FateMissing, probes.Lost, probes.StageTransit) },
			[]string{"has not arrived", "looks for it for seven days", "not seen since then 2 h"},
		},
		"under way": {
			func(m *api.Message) { fail(m, api.FateAwaited, probes.InFlight, 0); m.IsUnderWay = true },
			[]string{"has no result yet"},
		},
		"set aside": {
			func(m *api.Message) {
				fail(m, api.FateSetAside, probes.Failed, probes.StageConnect)
				m.SetAside = excuse.Network
			},
			[]string{"is not counted", "The region&#39;s own network failed, so it says nothing about the provider."},
		},
		"thinned": {
			func(m *api.Message) { m.Fate, m.IsThinned = api.FateOnTime, true },
			[]string{"arrived on time, in 1 min 40 s", "The details of this test message have been deleted"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, path := withMessage(c.change)
			wantPage(t, f, path, c.wants...)
		})
	}
}

func TestWaterfallSkipsWrongClocks(t *testing.T) {
	f, _ := withMessage(func(*api.Message) {})
	want := []leg{
		{bar{0, 1}, "eu submits it", "connection 0.2 s", time.Second, false},
		{bar{1, 2}, "Posteo → Acme", "received by mx.acme.test, with TLS", 2 * time.Second, false},
		{bar{3, 90}, "Acme → store", "received by store", 90 * time.Second, true},
		{bar{93, 7}, "store → mailbox", "until eu saw it", 7 * time.Second, false},
	}
	if diff := cmp.Diff(want, drawWaterfall(f.message, f.status.Now), cmp.AllowUnexported(leg{})); diff != "" {
		t.Errorf("legs when one hop's clock is ahead and one has no date (-want +got):\n%s", diff)
	}
}

// Every text of the message is hostile, also in a field that is added later.
func TestAServersTextIsEscaped(t *testing.T) {
	const hostile = `"'><img src=x>-1`
	for fate, outcome := range map[api.Fate]probes.Outcome{api.FateDelayed: probes.Late, api.FateFailed: probes.Bounced} {
		f, path := withMessage(func(m *api.Message) {
			fillTexts(reflect.ValueOf(&m.Details).Elem(), hostile)
			m.Fate, m.Details.Outcome, m.Owners = fate, outcome, nil
			m.Details.Hops[0].At = m.Sent.Add(time.Minute)
		})
		f = withGoodVotes(f, 0)
		f.status.Services[2].Regions[0].Reply = hostile

		for _, path := range []string{path, "/"} {
			code, page, _ := get(t, Handler(f, Options{}), path)
			wantEqual(t, "status of "+path, code, 200)
			wantTexts(t, path, page, []string{"&lt;img"}, "<img")
		}
	}
}

func TestThePublicPortHasNoMessage(t *testing.T) {
	f, path := withMessage(func(*api.Message) {})
	opt := Options{Services: map[string]ServiceInfo{"d0.test-inbound": {DomainName: "d0.test"}}}
	for _, root := range []string{"", "/domains/d0.test"} {
		code, _, _ := get(t, PublicHandler(f, opt), root+path)
		wantEqual(t, "status of the public port for "+root+path, code, 404)

		code, _, _ = get(t, Handler(f, opt), "/public"+root+path)
		wantEqual(t, "status of /public"+root+path, code, 404)
		if page := readAll(t, PublicHandler(f, opt), root+"/"); strings.Contains(page, "messages/") {
			t.Errorf("the public view at %s/ links to a message:\n%s", root, page)
		}
	}
}

func TestEachFateHasItsToneAndReason(t *testing.T) {
	for _, c := range []struct {
		fate       api.Fate
		outcome    probes.Outcome
		tone, says string
	}{
		{api.FateOnTime, probes.Delivered, "up", "on time"},
		{api.FateOnTime, probes.Junked, "slow", "junk"},
		{api.FateDelayed, probes.Late, "slow", "was late"},
		{api.FateFailed, probes.Failed, "down", "as a bounce"},
		{api.FateLost, probes.Lost, "down", "is lost"},
		{api.FateUnknown, probes.Unknown, "none", "may have missed its arrival"},
		{api.FateAwaited, probes.Ambiguous, "down", "did not confirm"},
		{api.FateMissing, probes.Unknown, "down", "may have bounced"},
	} {
		m := api.Message{Details: probes.Canary{Outcome: c.outcome, Stage: probes.StageTransit}}
		m.Fate = c.fate
		tone, headline, reason := explainFate(m, []leg{{IsMarked: true}})
		wantEqual(t, "tone of "+headline, tone, c.tone)
		wantTexts(t, "a message without Received fields", headline+reason, []string{c.says}, "longest step")
	}

	deferred := probes.Canary{Stage: probes.StageData, Reply: probes.Reply{Code: 451}}
	wantEqual(t, "a deferral", describeRefusal(deferred), "At the step DATA, the server answered: 451")
	deferred.Reporter = "mx.acme.test"
	wantEqual(t, "its bounce", describeRefusal(deferred), "It was accepted, and then came back as a bounce: 451")
}

func TestAMessageIsNotCalledMissingIfNobodyCanLook(t *testing.T) {
	for _, fate := range []api.Fate{api.FateAwaited, api.FateMissing} {
		f, path := withMessage(func(m *api.Message) { m.Fate, m.Details.Outcome, m.IsFollowUp = fate, probes.Lost, true })
		f.status.Services[1].Condition = verdict.Unreadable
		wantPage(t, f, path, "has not arrived", "It is a follow-up")
		f.status.Services[2].Condition = verdict.Unreadable
		wantPage(t, f, path, "has not been seen yet")

		f.status.Services, f.message.IsThinned = nil, true
		_, page, _ := get(t, Handler(f, Options{}), path)
		wantTexts(t, "that of a removed domain", page, []string{"no longer looked for"}, "?domain=", "SPF", "since then")
	}
}

func TestTheFactsOfAMessageLeaveOutWhatIsNotKnown(t *testing.T) {
	list := func(all facts) (text string) {
		for _, f := range all {
			text += f.Name + ": " + f.Value + "; "
		}
		return strings.TrimSuffix(text, "; ")
	}

	busy := probes.Reply{Code: 451, Text: "busy"}
	for want, c := range map[string]probes.Canary{
		"Reply: 451 busy":                 {Reply: busy, Error: "it is busy", Folder: "INBOX"},
		"Reply: 451 busy; Error: hung up": {Reply: busy, Error: "hung up"},
		"Folder: INBOX":                   {Outcome: probes.Delivered, Folder: "INBOX", Copies: 1},

		"Copies: 2; Changed on the way: body": {Outcome: probes.Delivered, Copies: 2, Altered: []string{"body"}},

		"Bounce: 451 busy; Bounce written by: a; Refused by: b":     {Reply: busy, Reporter: "a", Remote: "b"},
		"Greylisted: for 5 min, which the delivery time leaves out": {Greylisted: 5 * time.Minute},

		"Connection: without TLS: not offered":          {TLS: probes.TLSFacts{Missing: "not offered"}},
		"Connection: TLS 1.2, certificate not verified": {TLS: probes.TLSFacts{Version: "TLS 1.2"}},
		"Connection: TLS 1.3, certificate valid until 22 November 2026, issued by CA": {
			TLS: probes.TLSFacts{Version: "TLS 1.3", Verified: true, NotAfter: atMinute(0), Issuer: "CA"},
		},
	} {
		wantEqual(t, "replies", list(listReplies(c)), want)
	}

	f, _ := withMessage(func(m *api.Message) {
		c, zone := &m.Details, time.FixedZone("CET", 3600)
		c.Sent, c.Seen = c.Sent.In(zone), c.Seen.In(zone)
		c.ArrivedMessageID, c.Egress, c.Server, c.Route, c.Mailbox = "<new>", "192.0.2.1", "192.0.2.2", "relay", "second"
	})
	wantEqual(t, "trace", list(listTraceFacts(f.message)),
		"Sent: 2026-11-22 08:00:00 UTC; Seen: 2026-11-22 08:01:40 UTC; "+
			"From: canary@posteo.test; To: canary-<secret>@d0.test; Message-ID: <mq1@posteo.test>; "+
			"Message-ID after the relay: <new>; Queued as: 4Xk2Lm; Queue ID at Acme: uk-41; Address of eu: 192.0.2.1; "+
			"Address of the server: 192.0.2.2; Route: relay; Mailbox: second")
	wantEqual(t, "facts of a message that was only sent", len(listTraceFacts(api.Message{})), 1)
	wantPrinted(t, "authentication", listAuthResults(probes.AuthResults{SPF: "neutral", DKIM: "fail", DMARC: "pass"}),
		"[{none SPF neutral} {down DKIM fail} {up DMARC pass}]")
}

func TestTheWaterfallOfAFailureMarksWhereItEnded(t *testing.T) {
	for _, c := range []struct {
		fate    api.Fate
		outcome probes.Outcome
		stage   probes.Stage
		last    string
	}{
		{api.FateLost, probes.Lost, probes.StageTransit, " [not seen since then 4m57s true]"},
		{api.FateAwaited, probes.InFlight, probes.StageTransit, " [not seen since then 4m57s true]"},
		{api.FateFailed, probes.Bounced, probes.StageTransit, " [until the bounce came 57s true]"},
		{api.FateFailed, probes.Failed, probes.StageAuth, " [login 57s true]"},
		{api.FateUnknown, probes.Unknown, probes.StageRetrieve, ""},
	} {
		m := api.Message{Canary: api.Canary{Fate: c.fate}, Details: probes.Canary{
			Outcome: c.outcome, Stage: c.stage, Sent: atMinute(0), Resolved: atMinute(1),
			Timings: []probes.Timing{
				{Stage: probes.StageConnect, Duration: time.Second},
				{Stage: probes.StageTLS, Duration: 2 * time.Second},
			},
		}}
		got := each(drawWaterfall(m, atMinute(5)), func(l leg) any { return []any{l.Name, l.Took, l.IsMarked} })
		wantPrinted(t, "legs", got, "[[connection 1s false] [TLS 2s false]"+c.last+"]")
	}
}

func TestTheLegsAddUpAlthoughReceivedFieldsAreRounded(t *testing.T) {
	f, _ := withMessage(func(m *api.Message) {
		m.Owners[2] = providers[3]
		m.Details.Hops[2].At = m.Sent.Add(time.Second)
		m.Details.Hops[4].At = m.Sent.Add(101 * time.Second)
	})
	wantPrinted(t, "legs", each(drawWaterfall(f.message, f.status.Now), func(l leg) any { return []any{l.Name, l.Took} }),
		"[[eu submits it 1s] [Posteo → Acme 2s] [within Acme 0s] [Acme → store 1m37s] [store → mailbox 0s]]")
}
