package verdict

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/vote"
)

// This file has the questions that a drawing can ask, and puts their answers into words.

// judgement is the result for a drawing, with the verdict on the service that it asks about.
type judgement struct {
	*drawing
	*Result
	*Verdict
}

// answer returns a line or more for each question. An empty answer reads "no" and the question, as in "no share".
func (d *drawing) answer(result *Result) string {
	j := judgement{d, result, result.Verdicts[d.asked]}
	return joinEach(strings.Split(d.text.Cmd, ","), "\n", func(question string) string {
		return cmp.Or(lookUp(d, question, questions)(j), "no "+question)
	})
}

var questions = map[string]func(judgement) string{
	// The findings.
	"blockages":   func(j judgement) string { return joinEach(j.Blockages, "\n", formatBlockage) },
	"blocked":     func(j judgement) string { return sayWhether(j.IsBlocked(), "blocked") },
	"backlog":     func(j judgement) string { return formatTime("awaited until ", j.Blockages[0].Backlog) },
	"share":       func(j judgement) string { return formatShare(j.Share) },
	"unconfirmed": func(j judgement) string { return formatShare(j.Unconfirmed) },
	"figures":     func(j judgement) string { return formatFigures(j.Share) },
	"slight": func(j judgement) string {
		shares := slices.Concat(j.ByRoute, j.Regional)
		if j.Share != nil {
			shares = append(shares, *j.Share)
		}
		return joinEach(shares, "\n", func(sh Share) string { return sayWhether(sh.IsSlight, "slight") })
	},
	"exceeds":        func(j judgement) string { return sayIf(j.Share.Exceeds > 0, fmt.Sprintf("1/%.0f", 1/j.Share.Exceeds)) },
	"content-slight": func(j judgement) string { return sayWhether(j.Content.Share.IsSlight, "slight") },
	"loss":           func(j judgement) string { return formatTime("losing since ", j.Share.LosingSince) },
	"span":           func(j judgement) string { return formatSpan(j.Trouble()) },
	"cause":          func(j judgement) string { return formatCause(j.Trouble()) },
	"condition":      func(j judgement) string { return string(j.Condition()) },
	"inferred":       func(j judgement) string { return sayWhether(j.Trouble().IsInferred(j.Service), "inferred") },
	"tried":          func(j judgement) string { return strings.Join(j.Trouble().Tried, " ") },
	"bad-regions":    func(j judgement) string { return joinEach(j.Regional, "\n", formatBadRegion) },
	"bad-routes":     func(j judgement) string { return joinEach(j.ByRoute, "\n", formatBadRoute) },
	"bad-mailboxes":  func(j judgement) string { return joinEach(j.Mailboxes, "\n", formatBadMailbox) },
	"setup-trouble": func(j judgement) string {
		return joinParts(formatSpan(j.SetupTrouble), formatCause(j.SetupTrouble))
	},
	"suspects": formatSuspects,
	"restart":  formatRestart,

	// A domain's part in the trouble of its group.
	"own": func(j judgement) string {
		return joinParts(formatTime("works since ", j.Own.Works), sayIf(j.Own.IsSpared, "spared"),
			sayIf(j.Own.IsUnproven, "unproven"))
	},
	"own-arrival":  func(j judgement) string { return formatTime("at ", j.Own.Arrival) },
	"own-failures": func(j judgement) string { return formatTime("since ", cmp.Or(j.Own.Failures, &Finding{}).First) },
	"tries":        func(j judgement) string { return formatTime("until ", j.Own.TriedUntil) },

	// The content canaries.
	"content-trouble": func(j judgement) string {
		return joinParts(formatSpan(j.Content.Trouble), sayIf(j.Content.Share != nil, "a share"))
	},
	"content-failing": func(j judgement) string { return sayWhether(j.Content.IsFailing, "failing") },
	"content-refusal": func(j judgement) string { return formatContentRefusal(j.Content.Refusal) },
	"plain-arrival":   func(j judgement) string { return formatTime("sent at ", j.Content.PlainArrived) },

	// The regions.
	"votes":     askEachRegion(formatVote),
	"accounts":  askEachRegion(formatAccount),
	"failing":   askEachRegion(func(b Ballot) string { return formatTime("since ", b.FailingSince) }),
	"obstacles": askEachRegion(func(b Ballot) string { return sayIf(b.Obstacle != nil, "has an obstacle") }),
	"replies":   askEachRegion(func(b Ballot) string { return sayIf(b.Refused != nil, "has a reply") }),
	"faults":    askEachRegion(func(b Ballot) string { return sayIf(b.Faults != nil, "has a fault") }),
	"usual":     askEachRegion(func(b Ballot) string { return sayIf(b.Vote.Usual != 0, b.Vote.Usual.String()) }),
	"down":      func(j judgement) string { return strings.Join(j.DownRegions(), "") },
	"state":     func(j judgement) string { return string(j.State) },
	"shortfall": func(j judgement) string { return j.ShortfallReason() },
	"quorum":    func(j judgement) string { return fmt.Sprintf("%d of %d", j.Q, j.N) },
	"blind":     func(j judgement) string { return sayWhether(j.IsBlind(), "blind") },
	"alone":     func(j judgement) string { return sayWhether(j.IsAlone(), "alone") },
	"counts": func(j judgement) string {
		return fmt.Sprintf("%d down, %d up, %d abstaining, %d silent", j.Down, j.Up, j.Abstain, j.Silent)
	},
	"turns": func(j judgement) string { return sayWhether(j.AwaitsTurns(), "only waiting") },
	"blind-now": func(j judgement) string {
		return sayWhether(j.IsBlindNow(j.roster.Services[j.asked].Path), "blind now")
	},
	"can-tell": func(j judgement) string {
		return fmt.Sprintf("%d can tell, %d right now", j.CanTell(), j.CanTellNow(j.roster.Services[j.asked].Path))
	},

	// The newest mail, and the path.
	"arrival": func(j judgement) string { return formatTime("sent at ", j.Arrived) },
	"latest":  func(j judgement) string { return formatLatest(j.Latest) },
	"proof": func(j judgement) string {
		return joinParts(fmt.Sprint(j.Proof.Lacking, " lacking"), sayIf(j.Proof.HasSetback, "after a setback"))
	},
	"patience": func(j judgement) string { return formatTime("until ", j.Proof.Until) },
	"hour":     func(j judgement) string { return sayWhether(j.IsHourFull, "full") },
	"rest":     func(j judgement) string { return formatTime("until ", j.RestsUntil) },
	"usual-mx": func(j judgement) string { return sayWhether(j.MXUnchanged, "known to be usual") },
	"changes": func(j judgement) string {
		return joinEach(j.Changes(), "\n", func(c vote.Change) string { return formatTime(c.New+" at ", c.At) })
	},

	// What the agents are to do.
	"follow-ups": func(j judgement) string { return joinEach(j.Doubts, "\n", j.formatDoubt) },
	"doubt":      func(j judgement) string { return sayIf(j.IsInDoubt, "in doubt") },
	"calm":       func(j judgement) string { return sayWhether(j.IsCalm(), "calm") },
	"onsets":     formatOnsets,
	"test": func(j judgement) string {
		return joinParts(formatTime("sent at ", j.Tested), formatTime("due at ", j.ResultDue))
	},
	"replacements": func(j judgement) string {
		return joinParts(formatSet("region ", j.UnfitRegions, letters), formatSet("route ", j.UnfitRoutes, digits),
			formatSet("mailbox ", j.UnfitMailboxes, digits))
	},
}

// askEachRegion returns a question with one line for each answer, after the names of the regions that give it.
func askEachRegion(format func(Ballot) string) func(judgement) string {
	return func(j judgement) string {
		var answers []string
		regions := map[string]string{}
		for _, r := range j.roster.Regions {
			if b, exists := j.BallotOf(r.Name); exists {
				answer := format(b)
				if regions[answer] == "" {
					answers = append(answers, answer)
				}
				regions[answer] += r.Name
			}
		}
		return joinEach(answers, "\n", func(answer string) string { return sayIf(answer != "", regions[answer]+" "+answer) })
	}
}

func formatVote(b Ballot) string {
	return joinParts(b.Vote.Opinion.String(), b.Vote.Reason.String()+formatTime(" since ", b.Vote.Since),
		formatNames("route ", b.Vote.Routes), sayIf(b.IsVouched, "vouched for"), sayIf(b.IsWaiting, "waiting"))
}

func formatAccount(b Ballot) string {
	v := b.Account
	return sayIf(b.HasRefusedAccount(), joinParts(formatNames("route ", v.Routes), "at "+v.Stage.String(),
		formatPeriod(v.Since, v.Last), v.Codes(), v.Reply, sayIf(v.AccountReply.Code != v.Code, "quotes another reply")))
}

func formatBlockage(b Blockage) string {
	return joinParts(formatPeriod(b.From, b.Until), sayIf(b.IsCurrent, "current"), formatTime("ended at ", b.Ended))
}

func formatShare(s *Share) string {
	switch {
	case s == nil:
		return ""
	case s.LosingSince.IsZero():
		return "degraded"
	}
	return "outage"
}

func formatFigures(s *Share) string {
	return joinParts(fmt.Sprintf("%.0f%% failed, %.0f%% late, %.0f%% lost", 100*s.Failed, 100*s.Late, 100*s.Lost),
		sayIf(s.Delay != 0, "delayed by "+s.Delay.String()), formatTime("last at ", s.Last))
}

func formatSpan(f *Finding) string {
	if f == nil {
		return ""
	}
	return joinParts(formatPeriod(f.From, f.Until), sayIf(!f.First.Equal(f.From), formatTime("first failure ", f.First)))
}

func formatCause(f *Finding) string {
	if f == nil {
		return ""
	}
	return joinParts(f.Cause.Reason.String()+formatTime(" since ", f.Cause.Since)+formatNames(" in ", f.Regions),
		formatNames("differently in ", f.Differing), sayIf(f.Cause.BlocksTenant, "tenant blocked"))
}

func formatBadRegion(s Share) string {
	return formatNames("region ", s.Regions) + " " + s.Cause.Reason.String()
}

func formatBadRoute(s Share) string {
	return formatNames("route ", s.Routes) + " " + s.Cause.Reason.String() + sayIf(s.IsOutsiders, " at the outsider")
}

func formatBadMailbox(m Mailbox) string {
	return "mailbox " + m.Address + cmp.Or(sayIf(m.IsBlocked, " is blocked"), " has a failing share")
}

func formatContentRefusal(r *ContentRefusal) string {
	if r == nil {
		return ""
	}
	return fmt.Sprintf("route %s %s, last in %s with %s", r.Route, formatTime("since ", r.Since), r.Region, r.Reply)
}

func formatLatest(l Latest) string {
	return joinParts(formatTime("delivered ", l.Delivered), formatTime("late ", l.Late), formatTime("stuck ", l.Stuck),
		formatTime("last arrival at ", l.Arrival))
}

func formatSuspects(j judgement) string {
	var names []string
	for _, p := range j.roster.Services[j.asked].Path.List(j.Suspects) {
		names = append(names, p.Name)
	}
	return joinParts(names...)
}

func formatRestart(j judgement) string {
	return map[bool]string{true: "may be a restart", false: "no restart"}[j.MayBeRestart]
}

func formatOnsets(j judgement) string {
	onsets := Onsets(j.roster, j.Result)
	return joinEach(slices.Sorted(maps.Keys(onsets)), "\n", func(domain string) string {
		return "domain " + domain + cmp.Or(formatTime(" since ", onsets[domain]), " unconfirmed")
	})
}

var urgencyNames = []string{
	Following: "following", Sampling: "sampling", Recovering: "recovering", Suspecting: "suspecting",
	Confirming: "confirming",
}

// formatDoubt names the services, routes and mailboxes of some follow-ups only if they do not go to all.
func (j judgement) formatDoubt(d Doubt) string {
	urgency, all := urgencyNames[d.Urgency], j.roster.Services
	return sayIf(j.urgency == "" || j.urgency == urgency, joinParts(
		formatSet(urgency+": ", d.Regions, letters)+formatTime(" from ", d.Since),
		d.MinGap.String()+" apart",
		sayIf(len(d.Services) != len(all), joinEach(d.Services, " ", func(i int) string { return all[i].Name })),
		sayIf(d.Routes != 1<<all[d.Services[0]].TurnRoutes()-1, formatSet("route ", d.Routes, digits)),
		sayIf(d.Mailboxes.Len() == 1, formatSet("mailbox ", d.Mailboxes, digits)),
		sayIf(d.IsContent, "content"),
		sayIf(d.Asker != -1, fmt.Sprintf("asked by %c", 'a'+d.Asker)),
	))
}

func formatPeriod(from, until time.Time) string {
	return formatTime("", from) + formatTime(" to ", until)
}

// formatTime returns a prefix and the minutes and seconds since the start, or "" for the zero time.
func formatTime(prefix string, t time.Time) string {
	seconds := int(t.Sub(start).Seconds())
	return sayIf(!t.IsZero(), fmt.Sprintf("%s%d:%02d", prefix, seconds/60, seconds%60))
}

func formatSet(prefix string, s Set, alphabet string) string {
	var names []string
	for i, name := range alphabet {
		if s.Has(i) {
			names = append(names, string(name))
		}
	}
	return formatNames(prefix, names)
}

func formatNames(prefix string, names []string) string {
	return sayIf(len(names) > 0, prefix+strings.Join(names, ""))
}

func sayWhether(is bool, words string) string { return sayIf(!is, "not ") + words }

func sayIf(is bool, words string) string {
	if is {
		return words
	}
	return ""
}

func joinParts(parts ...string) string { return joinEach(parts, ", ", strings.TrimSpace) }

// joinEach formats each item, and joins the texts that are not empty.
func joinEach[T any](items []T, separator string, format func(T) string) string {
	var texts []string
	for _, item := range items {
		if text := format(item); text != "" {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, separator)
}
