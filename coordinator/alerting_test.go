package coordinator

import (
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/secret"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
	"mailquorum/tests/fake/pagersim"
	"mailquorum/tests/fake/testnet"
)

const (
	firstIncident = "delivery/provider/1"
	firstAlert    = "mailquorum/test/" + firstIncident
	secondAlert   = "mailquorum/test/alert-2/" + firstIncident
)

// slowShows is for how many minutes mail must be slow before an incident opens.
const slowShows = 5

// stage is a coordinator that watches the services "in" and "out" of one provider, and sends
// everything to the PagerDuty stand-in. Its clock is virtual, and starts at 2000-01-01 00:00.
type stage struct {
	*testing.T
	c        *Coordinator
	world    *regions
	pd       pagersim.Server
	canaries []probes.Canary // the canaries that each region has sent
	lastRun  string          // what the last call of run has played
}

// play runs a script on a new stage, and returns the stage.
func play(t *testing.T, script func(*stage)) *stage { return playWith(t, func(*Config) {}, script) }

// playWith is play with a changed configuration.
func playWith(t *testing.T, change func(*Config), script func(*stage)) *stage {
	s := &stage{}
	synctest.Test(t, func(t *testing.T) {
		r := wiretest.NewRoster([]string{"in", "out"}, "eu", "us", "ap")
		to, err := pagerduty.New(pagerduty.Config{
			RoutingKey: secret.New("key"),
			Transport:  testnet.Transport{Handler: &s.pd},
		})
		if err != nil {
			t.Fatal(err)
		}
		cfg := Config{
			Node:   newNode(t, r, r.Coordinators()[0].Name),
			Store:  store.NewInMemory(),
			Routes: []notify.Route{{To: to}},
		}
		change(&cfg)
		s.c, err = New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		s.T, s.world = t, newRegions(r)
		go s.c.notifier.pipeline.Run(t.Context())
		script(s)
	})
	s.T = t
	return s
}

// run lets some minutes pass, in which the canaries of all regions have the given fates on "in" and "out".
func (s *stage) run(minutes int, in, out vote.Reason) {
	s.lastRun = fmt.Sprintf("%d min of in: %s, out: %s", minutes, fateName(in), fateName(out))
	for round := range 6 * minutes {
		time.Sleep(10 * time.Second)
		for i, why := range []vote.Reason{in, out} {
			if round%6 == 0 {
				outcome := map[vote.Reason]probes.Outcome{
					works:        probes.Delivered,
					vote.Slow:    probes.Late,
					vote.Refused: probes.Failed,
					vote.Missing: probes.Lost,
				}[why]
				s.canaries = append(s.canaries, probes.Canary{
					Service: s.world.roster.Services[i].Name,
					Route:   "route",
					Sent:    time.Now(),
					Outcome: outcome,
				})
			}
		}
		synctest.Wait()
		decide(s.c, time.Now(), s.world.observeAll(time.Now(), in, out))
	}
	synctest.Wait()
}

// situation tells a failure message how far the script has come.
func (s *stage) situation() string {
	elapsed := time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
	if s.lastRun == "" {
		return fmt.Sprintf("after %v", elapsed)
	}
	return fmt.Sprintf("after %v (last played: %s)", elapsed, s.lastRun)
}

// wantAlerts checks all alerts that PagerDuty has had, each as "KEY SEVERITY STATE".
func (s *stage) wantAlerts(want ...string) {
	s.Helper()
	var got []string
	for _, a := range s.pd.Incidents() {
		got = append(got, a.Key+" "+a.Severity+map[bool]string{true: " open", false: " resolved"}[a.Open()])
	}
	if !slices.Equal(got, want) {
		s.Fatalf("PagerDuty's alerts %s = %q, want %q", s.situation(), got, want)
	}
}

// byKey selects the alert that PagerDuty knows under a key.
func byKey(key string) func(api.AlertID) bool { return pagerduty.Answer{Key: key}.IsAbout }

func TestTwoServicesAreOneAlert(t *testing.T) {
	for name, apart := range map[string]int{"together": 0, "one after the other": 2} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *stage) {
				s.run(apart, vote.Refused, works)
				s.run(2, vote.Refused, vote.Refused)
				calls := s.pd.RecordedCalls()
				if len(calls) == 0 {
					s.Fatal("PagerDuty got no call while both services were down, want a trigger")
				}
				wantContains(s, "last call to PagerDuty while both services are down",
					string(calls[len(calls)-1].Payload), "in and out: mail is refused")
				s.run(5, works, vote.Refused)
				s.wantAlerts(firstAlert + " critical open")
				s.run(5, works, works)
				s.wantAlerts(firstAlert + " critical resolved")
				all := s.c.Incidents()
				if len(all) != 1 {
					s.Fatalf("incidents after both services have recovered = %q, want one", idsAndStates(all))
				}
				wantEqual(s, "services of the incident", all[0].ServiceNames(), "in, out")
			})
		})
	}
}

func TestARaiseAlertsOnce(t *testing.T) {
	play(t, func(s *stage) {
		s.run(slowShows, vote.Slow, works)
		s.wantAlerts(firstAlert + "/low warning open")
		s.run(2, vote.Refused, works)
		s.wantAlerts(firstAlert+"/low warning resolved", firstAlert+" critical open")
		s.run(slowShows, vote.Slow, works) // lowered, and soon raised again
		s.run(2, vote.Refused, works)
		s.run(20, works, works) // the hold-down after slow mail is long
		s.wantAlerts(firstAlert+"/low warning resolved", firstAlert+" critical resolved")
	})
}

func TestAServiceThatFailsMuchLaterAlertsAgain(t *testing.T) {
	play(t, func(s *stage) {
		s.run(11, vote.Refused, works)
		s.run(2, vote.Refused, vote.Refused)
		s.wantAlerts(firstAlert+" critical open", secondAlert+" critical open")
		s.c.AcknowledgeNotification("on-call", "m1", byKey(secondAlert), "", "jane", time.Now())
		s.c.AcknowledgeNotification("on-call", "m2", byKey(""), s.pd.Incidents()[1].Summary, "joe", time.Now())
		s.run(5, works, works)
		s.wantAlerts(firstAlert+" critical resolved", secondAlert+" critical resolved")
		in, _ := s.c.Incident(firstIncident)
		lines := map[api.EventKind]int{}
		for _, e := range in.Timeline {
			lines[e.What]++
		}
		for _, kind := range []api.EventKind{api.Alerted, api.Resolved, api.Acknowledged} {
			wantEqual(s, fmt.Sprintf("%q events in the timeline after two alerts", kind), lines[kind], 2)
		}
		wantEqual(s, "AcknowledgedBy after jane and then joe have acknowledged", in.AcknowledgedBy, "jane")
		wantEqual(s, "alerts that the incident counts", in.Alerts, 2)
	})
}

// The store once pruned the receipts of a second alert after a day, although its incident was open.
// The resolve then found no destination, and the alert stayed open for ever.
func TestALongOutageResolvesItsSecondAlert(t *testing.T) {
	play(t, func(s *stage) {
		s.run(11, vote.Refused, works)
		s.run(2, vote.Refused, vote.Refused)
		for range 26 * 2 { // the pipeline prunes meanwhile
			time.Sleep(29 * time.Minute)
			s.run(1, vote.Refused, vote.Refused)
		}
		s.run(2, vote.Refused, vote.Refused)
		s.wantAlerts(firstAlert+" critical open", secondAlert+" critical open")

		s.run(60, works, works)
		s.wantAlerts(firstAlert+" critical resolved", secondAlert+" critical resolved")
	})
}

// Another coordinator has sent the incident's second alert, and is gone. This one knows of that alert only by
// the receipt, and must resolve it.
func TestTheSecondAlertOfAnotherIsResolved(t *testing.T) {
	play(t, func(s *stage) {
		s.run(2, vote.Refused, works)
		in, _ := s.c.Incident(firstIncident)
		e := notify.Event{Action: store.Trigger, Alert: in.Alert.WithSequence(1), Severity: notify.Critical, At: time.Now()}
		if err := s.c.cfg.Routes[0].To.Send(s.Context(), e); err != nil {
			s.Fatal(err)
		}
		s.c.cfg.Store.Note(store.Change{Receipts: []store.Receipt{{State: store.Sent, Attempt: 1, At: e.At, Seen: e.At,
			ReceiptID: store.ReceiptID{
				JobID:       store.JobID{Alert: e.Alert, Action: e.Action},
				Destination: "pagerduty",
				Coordinator: "coordinator-us",
			}}}})
		s.run(5, works, works)
		s.wantAlerts(firstAlert+" critical resolved", secondAlert+" critical resolved")
	})
}

func TestASilenceHidesNoOtherService(t *testing.T) {
	for apart, key := range map[int]string{0: firstAlert, 2: firstAlert, 11: secondAlert} {
		t.Run(fmt.Sprintf("%d minutes apart", apart), func(t *testing.T) {
			play(t, func(s *stage) {
				r, err := s.c.AddRemark(api.Remark{
					Kind:     api.Silence,
					Services: []string{"in"},
					Until:    time.Now().Add(time.Hour),
					Author:   "ann",
				})
				if err != nil {
					s.Fatal(err)
				}
				silence := "mailquorum/test/silence/" + r.ID + "/1 info open"
				s.run(1, works, works)
				s.run(apart, vote.Refused, works)
				s.wantAlerts(silence)
				s.run(2, vote.Refused, vote.Refused)
				s.wantAlerts(silence, key+" critical open")
				s.run(5, works, works)
				s.wantAlerts(silence, key+" critical resolved")
			})
		})
	}
}

// copyCanaries puts the canaries of the play into a new history.
func (s *stage) copyCanaries() {
	fill(s.T, s.c, time.Now(), 0, nil)
	for _, g := range s.world.roster.Regions {
		agent := s.world.roster.Nodes[s.world.roster.AgentIndex(g.Name)]
		batch := history.Batch{Node: agent.Name, Upto: int64(len(s.canaries))}
		for i, x := range s.canaries {
			x.ID = probes.NewID()
			x.HasFailed = x.Outcome != probes.Delivered
			if x.Outcome == probes.Late {
				x.Latency = 40 * time.Second
			}
			e := canarysync.Entry{Rev: int64(i + 1), Canary: x}
			raw := e.Seal("test", agent.Name, wiretest.Key(agent.Name))
			batch.Entries = append(batch.Entries, history.Entry{Node: agent, Entry: e, Raw: raw})
		}
		if err := s.c.cfg.History.Take(batch, time.Now()); err != nil {
			s.Fatal(err)
		}
	}
}

func TestReportsTellServicesAndLevelsApart(t *testing.T) {
	for name, x := range map[string]struct {
		minutes   int              // the length of each phase
		phases    [][2]vote.Reason // the fates of the mail of "in" and "out"
		says, not []string         // what the report must say, and must not
		troubled  map[string]int   // the CSV's lines of mail that was not delivered in time, by service and outcome
	}{
		"both down": {
			2, [][2]vote.Reason{{works, vote.Missing}, {vote.Missing, vote.Missing}, {works, vote.Missing}},
			[]string{"in and out: mail was stuck for 6 minutes", "in was stuck from 00:02 to 00:04 (2 minutes).",
				"out was stuck from 00:00 to 00:06 (6 minutes).",
				"| eu | in: not arrived | 2 | 2000-01-01 00:02:10 | 2000-01-01 00:03:10 |",
				"| eu | out: not arrived | 6 | 2000-01-01 00:00:10 | 2000-01-01 00:05:10 |"},
			nil, map[string]int{"in missing": 6, "out missing": 18},
		},
		"one down, one degraded": {
			slowShows, [][2]vote.Reason{{vote.Slow, vote.Refused}},
			[]string{"# out: mail was refused for 5 minutes", "in was delayed from 00:00 to 00:04."},
			nil, map[string]int{"in late": 15, "out failed": 15},
		},
		"only degraded": {
			slowShows, [][2]vote.Reason{{vote.Slow, works}},
			[]string{"in: mail was delayed for 4 minutes", "15 of 15 late", "none lost"},
			[]string{"was down", "Downtime:"}, map[string]int{"in late": 15},
		},
		"degraded twice": {
			slowShows, [][2]vote.Reason{{vote.Slow, works}, {works, works}, {vote.Slow, works}},
			[]string{"in: mail was delayed for 14 minutes", "in was delayed from 00:00 to 00:14."},
			[]string{"was down", "failed again"}, map[string]int{"in late": 30},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := play(t, func(s *stage) {
				for _, p := range x.phases {
					s.run(x.minutes, p[0], p[1])
				}
				s.run(20, works, works)
			})
			s.copyCanaries()
			noteSyncs(s.c, time.Now())
			r, err := s.c.Report(firstIncident, "")
			if err != nil {
				t.Fatal(err)
			}
			write, err := s.c.Canaries(firstIncident, "")
			if err != nil {
				t.Fatal(err)
			}
			var text, table strings.Builder
			if err := errors.Join(report.NewIncidentReport(r).Markdown(&text), write(&table)); err != nil {
				t.Fatal(err)
			}
			wantContains(t, "report", text.String(), x.says...)
			wantLacks(t, "report", text.String(), x.not...)
			if !slices.IsSortedFunc(r.Missing, func(a, b api.Canary) int { return a.Sent.Compare(b.Sent) }) {
				t.Errorf("missing mail of the report = %+v, want it in the order of sending", r.Missing)
			}
			rows, err := csv.NewReader(strings.NewReader(table.String())).ReadAll()
			if err != nil {
				t.Fatalf("reading the CSV: %v", err)
			}
			if got, want := len(rows), 1+r.Incident.Mail.Sent; got != want {
				t.Fatalf("the CSV has %d lines, want %d: a header, and one for each canary", got, want)
			}
			troubled := map[string]int{}
			for _, row := range rows[1:] {
				if outcome := row[slices.Index(rows[0], "outcome")]; outcome != "delivered" {
					troubled[row[slices.Index(rows[0], "service")]+" "+outcome]++
				}
			}
			if !maps.Equal(troubled, x.troubled) {
				t.Errorf("lines of the CSV with another outcome than delivered = %v, want %v", troubled, x.troubled)
			}
		})
	}
}

func TestMaintenanceSilencesOnlyFromItsStart(t *testing.T) {
	play(t, func(s *stage) {
		from := time.Now().Add(20 * time.Minute)
		r, err := s.c.AddRemark(api.Remark{Kind: api.Maintenance, From: from, Until: from.Add(time.Hour), Author: "ann"})
		if err != nil {
			s.Fatal(err)
		}
		announcement := "mailquorum/test/silence/" + r.ID + "/1 info open"

		s.run(1, works, works)
		s.run(2, vote.Refused, works)
		s.c.notifier.repeatTriggers(s.Context())
		s.run(1, vote.Refused, works)
		s.wantAlerts(firstAlert + " critical open")

		// repeatTriggers is not called here: the window is announced because it holds an alert back.
		s.run(17, works, works)
		s.run(2, vote.Refused, works)
		s.wantAlerts(firstAlert+" critical resolved", announcement)
	})
}

func TestAPastMaintenanceIsAnnouncedForADayAndSilencesNothing(t *testing.T) {
	play(t, func(s *stage) {
		from := time.Now().Add(-3 * time.Hour)
		r, err := s.c.AddRemark(api.Remark{Kind: api.Maintenance, From: from, Until: from.Add(time.Hour), Author: "ann"})
		if err != nil {
			s.Fatal(err)
		}
		announcement := "mailquorum/test/silence/" + r.ID + "/1 info "

		s.run(1, works, works)
		s.run(3, vote.Refused, works)
		s.wantAlerts(announcement+"open", firstAlert+" critical open")

		for range 25 {
			s.run(60, works, works)
			s.c.notifier.repeatTriggers(s.Context())
		}
		s.run(1, works, works)
		s.wantAlerts(announcement+"resolved", firstAlert+" critical resolved")
	})
}

// Mail recovers during a maintenance window, and the incident outlasts the window. The pager once got a critical
// alert then, which said "mail is working again".
func TestGoodNewsAtTheEndOfAWindowWakesNobody(t *testing.T) {
	for name, x := range map[string]struct {
		after vote.Reason // the fate of the mail just after the window
		want  []string
	}{
		"mail keeps flowing": {works, nil},
		"it fails again":     {vote.Refused, []string{firstAlert + " critical resolved"}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *stage) {
				r, err := s.c.AddRemark(api.Remark{Kind: api.Maintenance, Until: time.Now().Add(10 * time.Minute), Author: "ann"})
				if err != nil {
					s.Fatal(err)
				}
				announcement := "mailquorum/test/silence/" + r.ID + "/1 info open"

				s.run(1, works, works)
				s.run(3, vote.Refused, works)
				s.run(1, vote.Missing, works) // mail that is still missing keeps the incident open
				s.run(6, works, works)
				if in, _ := s.c.Incident(firstIncident); in.State != api.IncidentRecovering {
					s.Fatalf("after the window the incident is %s, want it recovering", in.State)
				}
				s.wantAlerts(announcement)

				s.run(1, x.after, works)
				s.run(30, works, works)
				s.wantAlerts(append([]string{announcement}, x.want...)...)
			})
		})
	}
}

// "in" is not silenced, and has alerted already. When the silenced "out" fails too, no second alert follows.
func TestASilencedServiceThatFailsLaterDoesNotAlert(t *testing.T) {
	play(t, func(s *stage) {
		r, err := s.c.AddRemark(api.Remark{
			Kind:     api.Silence,
			Services: []string{"out"},
			Until:    time.Now().Add(time.Hour),
			Author:   "ann",
		})
		if err != nil {
			s.Fatal(err)
		}

		s.run(1, works, works)
		s.run(11, vote.Refused, works)
		s.run(2, vote.Refused, vote.Refused)
		s.wantAlerts("mailquorum/test/silence/"+r.ID+"/1 info open", firstAlert+" critical open")
	})
}

// The outbox forgets finished jobs after a day. It must keep the announcement of a longer silence, to resolve it.
func TestASilenceOfDaysIsResolved(t *testing.T) {
	play(t, func(s *stage) {
		r, err := s.c.AddRemark(api.Remark{Kind: api.Silence, Until: time.Now().Add(72 * time.Hour), Author: "ann"})
		if err != nil {
			s.Fatal(err)
		}

		time.Sleep(time.Until(r.Until))
		s.c.notifier.repeatTriggers(s.Context())
		time.Sleep(5 * time.Minute)
		s.wantAlerts("mailquorum/test/silence/" + r.ID + "/1 info resolved")
	})
}
