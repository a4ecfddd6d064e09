package report

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/golden"
	"mailquorum/probes"
)

func TestTheReportOfOneDomain(t *testing.T) {
	r, csv := newOutage("first.example", "second.example").report(t, "second.example")
	r.Month = troubledMonth("second.example")
	golden.Check(t, "incident-domain.md", markdownOf(NewIncidentReport(r)))
	golden.Check(t, "incident-domain.html", htmlOf(t, NewIncidentReport(r), "../"))
	golden.Check(t, "incident-domain.csv", strings.Join(strings.SplitAfter(csv, "\n")[:3], ""))

	// The second domain's mail of 11:00 was on time, and the first domain's mail does not count.
	in := r.Incident
	if want := at(11, 2, 0); !in.Onset.Equal(want) {
		t.Errorf("onset in the second domain's report = %v, want %v", in.Onset, want)
	}
	if all, eu := in.Mail.Sent, in.MailByRegion["eu"].Sent; all != 29 || eu != 29 {
		t.Errorf("the second domain's report counts %d canaries, and %d from eu, want 29 for both", all, eu)
	}
	if got := strings.Count(csv, "\n"); got != 1+29 {
		t.Errorf("lines in the second domain's CSV = %d, want 30, with the head", got)
	}
}

func TestNoFormatShowsAnotherDomainOrANote(t *testing.T) {
	o := newOutage("other.example", "own.example")
	in := &o.incident
	in.Suspects = append(in.Suspects, roster.Provider{Kind: roster.DNS, Name: "other.example"})
	in.Impacts = []api.Impact{{Service: in.Services[0], Routes: []string{"other.example-from-ses"}}}
	in.Attribution = &api.Attribution{Provider: gateway, Services: in.Services, Author: "ann", Reason: "private"}
	in.Waits = []api.Wait{{Service: in.Services[0], Length: time.Hour, Providers: []roster.Provider{gateway}}}
	in.Notices = append(in.Notices, api.ProviderNotice{
		Provider: "microsoft",
		Title:    "private",
		Domains:  []string{"other.example"},
	})

	formats := func(domain string) map[string]string {
		r, csv := o.report(t, domain)
		facts, _ := json.Marshal(r)
		d := NewIncidentReport(r)
		return map[string]string{"json": string(facts), "csv": csv, "markdown": markdownOf(d), "html": htmlOf(t, d, "/")}
	}
	foreign := regexp.MustCompile(`other\.example|private|\bann\b`)
	ofAll := formats("")
	for format, text := range formats("OWN.example") {
		t.Run(format, func(t *testing.T) {
			if !foreign.MatchString(ofAll[format]) {
				t.Errorf("want the other domain or a note in the report of all domains, got:\n%s", ofAll[format])
			}
			if leak := foreign.FindString(text); leak != "" {
				t.Errorf("want no %q in the report of own.example, got:\n%s", leak, text)
			}
			wantTexts(t, "the report of own.example", text, "own.example")
		})
	}

	_, err := view.ForReport(*in, []string{"third.example"}, &o.roster, Counter{}, at(18, 0, 0))
	if !errors.Is(err, api.ErrNotFound) {
		t.Errorf("error for a domain that is not in the incident = %v, want %v", err, api.ErrNotFound)
	}
}

func TestADomainThatWorksAgainIsNotReportedAsDown(t *testing.T) {
	o := newOutage("down.example", "back.example")
	in := &o.incident
	in.State, in.Closed, in.Recovering, in.Suspicions[0].To = api.IncidentOpen, time.Time{}, time.Time{}, time.Time{}
	in.Impacts = []api.Impact{{Service: in.Services[0], Level: api.LevelOutage}}

	o.rows = slices.DeleteFunc(o.rows, func(c history.Row) bool { return c.Service == in.Services[0] })
	for minute := -20; minute < 7*60; minute += 2 {
		o.send("down.example", at(11, minute, 0), minute >= 0)
		o.send("back.example", at(12, 30+minute, 0), false)
		if c := &o.rows[len(o.rows)-2]; c.HasFailed {
			c.Outcome = probes.InFlight
		}
	}

	for domain, want := range map[string]string{
		"down.example": "has been stuck since 11:00 (7 hours).",
		"back.example": "was stuck from 11:02 to 12:00 (58 minutes).",
	} {
		t.Run(domain, func(t *testing.T) {
			r, _ := o.report(t, domain)
			wantTexts(t, "the domain's report", markdownOf(NewIncidentReport(r)), want)
		})
	}
}

func TestWhoWasResponsible(t *testing.T) {
	const decided = "An administrator has named Mimecast as responsible. That is a person's decision, not a measurement."
	both := []roster.Provider{gateway, tenant}
	for name, x := range map[string]struct {
		edit func(*api.Incident)
		want string
	}{
		"decided": {
			func(in *api.Incident) {
				in.Attribution = &api.Attribution{Provider: gateway, Author: "ann", Reason: "They admitted it."}
			},
			decided,
		},
		"decided in part": {
			func(in *api.Incident) {
				in.Suspicions = append(in.Suspicions, api.Suspicion{
					Service:  in.Services[0],
					From:     at(12, 1, 0),
					To:       at(12, 3, 0),
					Suspects: both,
				})
			},
			decided + " For a part of the downtime, the fault may have been at Mimecast or Microsoft. " +
				"No provider is charged for that time.",
		},
		"suggested": {
			func(in *api.Incident) {
				in.Attribution, in.Suspicions[0].IsDecided, in.Suspicions[0].Suspects = nil, false, both
				in.Waits = []api.Wait{{Service: in.Services[0], Length: time.Hour, Providers: both, PointsTo: both}}
			},
			"The mail waited at Mimecast. Either it was stuck there, or Microsoft did not accept it. " +
				"That is what the Received headers suggest. " +
				"No provider is charged until an administrator names the one that was responsible.",
		},
		"unclear": {
			func(in *api.Incident) {
				in.Attribution, in.Suspicions[0].IsDecided, in.Suspicions[0].Suspects = nil, false, both
			},
			"The fault was at Mimecast or Microsoft. The test messages do not show at which, so no provider is charged.",
		},
		"named at once": {func(in *api.Incident) {
			in.Attribution, in.Suspicions[0].IsDecided = nil, false
		}, "The test messages point to Mimecast."},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOutage("example.com")
			o.incident.Notices = nil
			x.edit(&o.incident)
			r, _ := o.report(t, "")
			r.Incident.Waits = o.incident.Waits // the report has counted anew
			d := NewIncidentReport(r)
			if got := strings.Join(d.Summary[1].List, " "); got != x.want {
				t.Errorf("what the summary says about responsibility:\n got %q\nwant %q", got, x.want)
			}
			if name == "decided" {
				wantTexts(t, "the report", markdownOf(d), "ann has named Mimecast", "They admitted it.")
			}
		})
	}
}
