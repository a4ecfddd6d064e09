//go:build !race

package cluster_test

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/cmd"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

const heldID = "delivery/acme/1"

// The provider holds all mail for 2 min 37 s, which is within the deadline. Every output says the
// same about it: at one coordinator while it lasts, and at all of them afterwards.
func TestAllOutputsAgree(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make cluster runs it")
	}
	t.Parallel()
	var views []view
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) { views = holdMail(t, dir) })
	for _, v := range views { // the commands need real sockets, which virtual time cannot have
		v.check(t)
	}
}

func holdMail(t *testing.T, dir string) (views []view) {
	w, err := cluster.NewWorld(cluster.Options{Dir: dir, File: cluster.SmallFile, Transit: 100 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := w.Close(); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Minute) // the last timers run out
	}()
	if err := w.StartCluster(t.Context()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(4 * time.Minute)
	w.Tenant.Set(mailsim.Hold)
	const fault = "example.test: internal mail is stuck"
	if alert := awaitMessage(t, w, ""); !strings.Contains(alert, fault) {
		t.Errorf("the alert says %q", alert)
	}
	time.Sleep(20 * time.Second)
	during := takeView(t, w, "eu-west")
	if wording.Headline(during.Incident) != "Mail within example.test is stuck at tenant.test" || during.Incident.Mail.Awaited == 0 {
		t.Fatalf("during the outage: %+v", during.Incident)
	}
	first := during.Missing[0].Sent
	time.Sleep(time.Until(first.Add(157 * time.Second)))
	released := time.Now()
	w.Tenant.Release()
	resolve := awaitMessage(t, w, " has recovered")
	time.Sleep(20 * time.Second)

	// By the agents' own journals, so many mails waited for more than 30 s, give or take a second.
	n, all := takeView(t, w, "eu-west").Incident.Mail.Sent, w.CountSent(t, first)
	if least, most := all-w.CountSent(t, released.Add(-31*time.Second)), all-w.CountSent(t, released.Add(-29*time.Second)); n < least || n > most {
		t.Errorf("the incident counts %d mails, the agents %d to %d", n, least, most)
	}

	// A mailbox that has had no mail for minutes is not polled, so the release may show a few seconds late. The way to the
	// server and the login take one to three seconds.
	want := wording.MailSummary(takeView(t, w, "eu-west").Incident.Tally)
	if pattern := fmt.Sprintf(`^%d of %d late, by up to 2 min (3[7-9]|4[0-9]) s \(usually [12](\.\d)? s\); none lost; follow-ups included$`, n, n); !regexp.MustCompile(pattern).MatchString(want) {
		t.Errorf("the summary is %q", want)
	}
	t.Log(resolve)
	if !strings.Contains(resolve, want) {
		t.Errorf("the resolve lacks %q", want)
	}
	for name := range w.Coordinators() {
		v := takeView(t, w, name)
		if got, hit := wording.MailSummary(v.Incident.Tally), v.Incident.RegionsHit(); got != want || len(hit) != len(w.Hosts) {
			t.Errorf("%s says %q of %v, want %q of all regions", name, got, hit, want)
		}
		views = append(views, v)
	}
	return append(views, during)
}

// awaitMessage returns the first message in the chat room that contains a text.
func awaitMessage(t *testing.T, w *cluster.World, text string) string {
	for end := time.Now().Add(20 * time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
		for _, m := range w.Room.Messages() {
			if strings.Contains(m, text) {
				return m
			}
		}
	}
	t.Fatalf("no message has %q: %q", text, w.Room.Messages())
	return ""
}

// view is what one coordinator answers at one instant.
type view struct {
	api.Report
	bodies map[string]string // by path
}

var pages = []string{"/", "/incidents/" + heldID, "/reports/" + heldID, "/public/", "/public/feed.atom"}

func takeView(t *testing.T, w *cluster.World, name string) view {
	synctest.Wait()
	parts := w.Hosts[name].Parts()
	r, err := parts.Coordinator.Report(heldID, "")
	if err != nil {
		t.Fatal(err)
	}
	v := view{r, map[string]string{}}
	for _, path := range slices.Concat(pages, []string{"/metrics", "/api/v1/status", "/api/v1/incidents/" + heldID, "/api/v1/reports/" + heldID}) {
		answer := httptest.NewRecorder()
		parts.Handler.ServeHTTP(answer, httptest.NewRequest("GET", "http://localhost"+path, nil))
		v.bodies[path] = answer.Body.String()
	}
	return v
}

var tags = regexp.MustCompile(`<[^>]*>`)

func (v view) check(t *testing.T) {
	in := v.Incident
	says := func(output, text string, wants ...string) {
		text = strings.Join(strings.Fields(text), " ") + " "
		for _, want := range wants {
			if !strings.Contains(text, want) {
				t.Errorf("%s, %s: %s lacks %q:\n%.3000s", v.Node, in.State, output, want, text)
			}
		}
	}
	for _, path := range pages {
		text := html.UnescapeString(tags.ReplaceAllString(v.bodies[path], ""))
		if strings.HasPrefix(path, "/public/") {
			says(path, text, strings.SplitAfter(wording.CustomerOutcome(in, time.Now().UTC()), ". ")...)
		} else {
			says(path, text, wording.MailSummary(in.Tally))
			says(path, text, append(in.RegionsHit(), wording.Headline(in))...)
		}
	}
	if in.Closed.IsZero() { // it lists no past incidents
		says("status", v.run("status"), wording.Headline(in), "Test messages: "+wording.MailSummary(in.Tally))
	}
	says("incidents", v.run("incidents", "show", heldID), wording.Headline(in), wording.MailSummary(in.Tally), strings.Join(in.RegionsHit(), ", "))
	says("report", v.run("report", "incident", heldID), wording.Headline(in), "Test messages: "+wording.MailSummary(in.Tally))

	// One outage has one length, wherever it is read.
	if down := in.Longest().Downtime; !in.Closed.IsZero() {
		minutes := fmt.Sprintf(" %d min", down/time.Minute)
		for _, path := range pages[1:] {
			says(path, html.UnescapeString(tags.ReplaceAllString(v.bodies[path], " ")), minutes)
		}
		says("incidents", v.run("incidents", "show", heldID), "downtime"+minutes)
		if down < 2*time.Minute || down > 3*time.Minute || v.Month[0].Down != int(down/time.Minute) {
			t.Errorf("%s: %v of downtime, and %d minutes in the SLA", v.Node, down, v.Month[0].Down)
		}
	}

	m := in.Mail
	if len(v.Canaries) != m.Sent {
		t.Errorf("%s lists %d of %d mails", v.Node, len(v.Canaries), m.Sent)
	}
}

// run returns the output and the error of a command that asks the view.
func (v view) run(args ...string) string {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, v.bodies[r.URL.Path]) }))
	defer srv.Close()
	var out strings.Builder
	root := cmd.New()
	root.SetOut(&out)
	root.SetArgs(append(args, "--url", srv.URL))
	err := root.Execute()
	return fmt.Sprintln(out.String(), err)
}
