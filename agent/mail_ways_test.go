package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/smtp"
)

func TestHowFarAMailCanRelyOnAnAccount(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2000, 1, 1, 0, minute, 0, 0, time.UTC) }
	worked := func(minute int) *verdict.Verdict {
		return &verdict.Verdict{Latest: verdict.Latest{Delivered: at(minute)}}
	}
	blocked := func(stage probes.Stage, delivered int) *verdict.Verdict {
		b := verdict.Blockage{Finding: verdict.Finding{From: at(10), Cause: vote.Vote{Stage: stage}}}
		return &verdict.Verdict{Blockages: []verdict.Blockage{b}, Latest: verdict.Latest{Delivered: at(delivered), Stuck: at(20)}}
	}
	share := func(losingSince time.Time) *verdict.Verdict {
		v := worked(30)
		v.Share = &verdict.Share{Finding: verdict.Finding{From: at(10)}, LosingSince: losingSince}
		return v
	}
	held := blocked(probes.StageTransit, 9)

	type services = map[roster.Direction]*verdict.Verdict
	const in, out, internal = roster.Inbound, roster.Outbound, roster.Internal
	for name, c := range map[string]struct {
		own   services
		other *verdict.Verdict // of another account
		to    string
		want  way
	}{
		"nothing fails":                   {services{out: worked(1)}, worked(1), "ops@b.test", way{"gateway", true, false, false}},
		"a little mail is late":           {services{out: share(time.Time{})}, worked(1), "ops@b.test", way{"gateway", true, false, false}},
		"untested since other mail stops": {services{out: worked(9)}, held, "ops@b.test", way{"gateway", false, false, false}},
		"tested as that began":            {services{out: worked(11)}, held, "ops@b.test", way{"gateway", false, false, false}},
		"tested long after that":          {services{out: worked(16)}, held, "ops@b.test", way{"gateway", true, false, false}},
		"much of its mail is lost":        {services{out: share(at(12))}, worked(1), "ops@b.test", way{"gateway", false, false, false}},
		"only its internal mail arrives":  {services{out: held, internal: worked(30)}, held, "ops@b.test", way{"gateway", false, true, false}},
		"and the address is internal":     {services{out: held, internal: worked(30)}, held, "ops@A.test", way{"gateway", true, false, false}},
		"its only mail is stuck":          {services{internal: held}, held, "ops@b.test", way{"gateway", false, true, false}},
		"its mail begins to arrive":       {services{out: blocked(probes.StageTransit, 21)}, held, "ops@b.test", way{"gateway", false, false, false}},
		"its server has refused mail":     {services{out: blocked(probes.StageEnvelope, 9)}, held, "ops@b.test", way{"gateway", false, false, false}},
		"an outside account":              {services{in: held}, held, "ops@b.test", way{"", false, false, false}},
		"and the address is inside":       {services{in: held}, held, "ops@a.test", way{"", false, true, false}},
	} {
		var own []tested
		all := []*verdict.Verdict{c.other}
		for direction, v := range c.own {
			s := roster.Service{Provider: "gateway", Path: &roster.Path{Domain: "a.test", Direction: direction}}
			own, all = append(own, tested{s, v}), append(all, v)
		}
		if got := judgeWay(own, c.to, findSettled(all, 5*time.Minute)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestASecondCopyTakesAnotherSide(t *testing.T) {
	ways := map[string]way{
		"safe": {side: "gateway", isSafe: true}, "unsure": {side: "gateway"}, "stuck": {side: "gateway", isStuck: true},
		"relay": {}, "suspect": {isSuspect: true},
	}
	for want, senders := range map[string][]string{
		"[] []":                       nil,
		"[safe relay] []":             {"safe", "relay"},
		"[unsure safe] [relay]":       {"unsure", "relay", "safe"},
		"[relay] [stuck]":             {"stuck", "relay"},
		"a ticket: [relay stuck] []":  {"stuck", "relay"},
		"a ticket: [unsure] [relay]":  {"unsure", "relay"},
		"a ticket: [suspect] [stuck]": {"stuck", "suspect"},
		"[unsure stuck] []":           {"stuck", "unsure"},
	} {
		var routes []Route
		for _, from := range senders {
			routes = append(routes, Route{Submit: smtp.Config{From: from}})
		}

		var got [2][]string
		want, isTicket := strings.CutPrefix(want, "a ticket: ")
		first, second := splitSenders(routes, ways, !isTicket)
		for i, list := range [][]Route{first, second} {
			for _, r := range list {
				got[i] = append(got[i], r.Submit.From)
			}
		}
		if text := fmt.Sprint(got[0], got[1]); text != want {
			t.Errorf("with the senders %v, the copies go through %s, want %s", senders, text, want)
		}
	}
}
