//go:build !race

package outcomes

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/tests/fake/graphtest"
)

// graphActs replaces the acts of the stories that end otherwise with Graph. It has no envelope and no
// password, and Exchange refuses a recipient by a bounce.
var graphActs = map[string][]Act{
	"delivered": {{Outcome: probes.Delivered, Counter: "mailquorum_canary_latency_seconds_count", Votes: Up},
		{Counter: `mailquorum_credential_expiry_timestamp_seconds{`, Beyond: 4e9}},
	"wrong password":  {{Outcome: probes.Policy, Stage: probes.StageAuth, Votes: Ticket}},
	"queue disk full": {{Switch: "refuse sendMail 503 ServiceUnavailable", Outcome: probes.Failed, Stage: probes.StageData, Votes: Down}},
	"throttled": {{Switch: "refuse users 429 ApplicationThrottled", Outcome: probes.Throttled, Stage: probes.StageData, Votes: Ticket},
		{Switch: "mended", Outcome: probes.Delivered, Votes: Up}},
	"against a policy":                    {{Switch: "refuse users 403 ErrorAccessDenied", Outcome: probes.Policy, Stage: probes.StageAuth, Votes: Ticket}},
	"against a policy, after the message": {{Switch: "return 550 5.7.236 Your message can't be sent", Outcome: probes.Throttled, Stage: probes.StageTransit, Votes: Ticket}},
	"mailbox full":                        {{Switch: "return 554 5.2.2 mailbox full", Outcome: probes.Policy, Stage: probes.StageTransit, Votes: Ticket}},
	"no such user":                        {{Outcome: probes.Bounced, Stage: probes.StageTransit, Votes: Down}},
	"unknown words":                       {{Switch: "refuse delta 200 -", Counter: `mailquorum_mailbox_errors_total{mailbox="box",reason="unknown"`, Votes: Silent}},
}

// unreadable returns a story in which reading fails for longer than the deadline, and nothing is lost.
func unreadable(refusal string, votes Votes) Story {
	return Story{Name: refusal, Acts: []Act{
		{Switch: "refuse " + refusal, Counter: pending, Beyond: 4, Votes: votes},
		{Switch: "mended", Outcome: probes.Delivered, Votes: Up}}}
}

func TestOnGraph(t *testing.T) {
	t.Parallel()
	stories := []Story{
		unreadable("delta 401 InvalidAuthenticationToken", Ticket),
		unreadable("delta 503 ErrorMailboxMoveInProgress", Silent),
		unreadable("$value 403 ErrorAccessDenied", Ticket),
		unreadable("$value 500 InternalServerError", Down),
	}
	for _, s := range Stories {
		if acts, ok := graphActs[s.Name]; ok {
			s.Acts = acts
		}
		if s.Row != "greylisted" { // Exchange retries by itself
			stories = append(stories, s)
		}
	}
	if testing.Short() { // make cluster plays all
		few := []string{"delivered", "throttled", "bounced", "lost", "bounced for a blocked tenant, and rewritten",
			"the junk folder fails", "$value 403 ErrorAccessDenied"}
		stories = slices.DeleteFunc(stories, func(s Story) bool { return !slices.Contains(few, s.Name) })
	}
	playInMemory(t, Kind{Name: Graph, Timing: roster.DefaultTiming(), Exact: true, Start: func(t testing.TB, _ bool) Provider {
		g := &tenant{Tenant: graphtest.NewTenant(), net: memoryNetwork(), stop: map[string]func(){}}
		g.Set(t, "mended")
		t.Cleanup(func() {
			for _, stop := range g.stop {
				stop()
			}
		})
		return g
	}}, stories)
}

// tenant is the stand-in for Graph. A fault of SMTP hits its host, and one of IMAP only the calls that read.
type tenant struct {
	*graphtest.Tenant
	net    Network
	stop   map[string]func()
	broken string // the host that hangs
}

func (g *tenant) Servers() Servers {
	return Servers{SMTPS: "smtp.test:443", Tenant: "https://login.test/tenant", Address: graphtest.User, Password: graphtest.ClientSecret, CA: g.CA.CertPEM()}
}
func (g *tenant) Network() Network           { return g.net }
func (g *tenant) Put(_ testing.TB, m []byte) { g.Tenant.Put("inbox", m) }
func (g *tenant) Count(testing.TB) int       { return g.Tenant.Count("inbox") }

// folderSwitches turns the switch "folder" into a refusal of the calls whose path has the folder's name.
var folderSwitches = strings.NewReplacer("folder ", "refuse ", " fails", " 500 InternalServerError", " throttled", " 429 ApplicationThrottled")

func (g *tenant) Set(t testing.TB, name string) {
	name = folderSwitches.Replace(name)
	var part, code string
	var status int
	hosts := []string{"smtp", "login"}
	if n, _ := fmt.Sscanf(name, "refuse %s %d %s", &part, &status, &code); n == 3 {
		g.Refuse(part, status, code)
	} else if state, ok := strings.CutPrefix(name, "imap-"); ok {
		g.breakReading(state == "hang")
	} else if host, state, _ := strings.Cut(name, "-"); slices.Contains(hosts, host) {
		g.setHost(t, host, state)
	} else if name == "mended" {
		g.Intercept(nil)
		for _, host := range hosts {
			if g.stop[host] == nil || host == g.broken {
				g.setHost(t, host, "up")
			}
		}
	} else {
		g.SetMode(name)
	}
}

// breakReading cuts off each call but sendMail, at once or when the client gives up.
func (g *tenant) breakReading(hang bool) {
	g.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/sendMail") {
			return false
		}
		if hang {
			<-r.Context().Done()
		}
		panic(http.ErrAbortHandler)
	})
}

// setHost makes a host "up", "down" or "hang".
func (g *tenant) setHost(t testing.TB, host, state string) {
	if stop := g.stop[host]; stop != nil {
		stop()
		delete(g.stop, host)
	}
	if state == "down" {
		return
	}
	l, err := g.net.Listen(host + ".test:443")
	if err != nil {
		t.Fatal(err)
	}
	if state == "hang" {
		g.broken, g.stop[host] = host, func() { l.Close() }
	} else {
		g.stop[host] = g.Serve(l, host+".test")
	}
}
