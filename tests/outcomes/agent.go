package outcomes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/daemon"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/setup"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/testnet"
)

// settings hold the parts of the agent's configuration that stories change.
type settings struct {
	smtp, imap, serverName string
	domain, to, password   string
	tokensFrom             string // endpoint; "": a password
	resolves               string // a resolver among the controls knows this name; "": there is none
	junk                   string // the junk folder; "": the default
	gibberish              bool   // the IMAP server sends unparsable replies
	strangers              bool   // there is other mail in the mailbox
}

// write writes the file and the secrets that a user would, for a host that is alone.
func (s *settings) write(t *testing.T, p Provider, timing roster.Timing) setup.Host {
	t.Helper()
	dir := t.TempDir()
	h := setup.Host{File: filepath.Join(dir, config.FileName), State: filepath.Join(dir, "state"), Speed: timing.Speed}
	at := p.Servers()

	accounts, from := s.describeAccounts(at)
	text := fmt.Sprintf("accounts:\n%sroutes:\n  mail: {from: %s, to: box, recipient: "+
		"%q, provider: mail}\ninterval: %v\ndeadline: %v\n",
		accounts, from, s.to, timing.Interval, timing.Deadline)
	if s.resolves != "" {
		text += fmt.Sprintf("controls: [\"dns://%s\"]\n", s.startResolver(t, p.Network()))
	}

	passwords := map[string]string{"box": at.Password}
	passwords[from] = s.password
	err := errors.Join(os.WriteFile(h.File, []byte(text), 0o600), os.WriteFile(h.ConfigPath("ca.pem"), at.CA, 0o600))
	for name, password := range passwords {
		err = errors.Join(err, h.WriteSecret(config.SecretsDir, name, secret.New(password)))
	}
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// describeAccounts returns the lines of the accounts, and the name of the one that sends. With SMTP
// that is a second one with the same login, so that a wrong setting hits only submissions.
func (s *settings) describeAccounts(at Servers) (lines, from string) {
	common := fmt.Sprintf("username: %q, ca_file: ca.pem, daily_limit: 0", at.Address)
	sending := fmt.Sprintf("%s, server_name: %q", common, s.serverName)
	switch {
	case s.tokensFrom != "":
		sending += fmt.Sprintf(", oauth: {method: secret, endpoint: %q, client_id: us}", s.tokensFrom)
	case at.Tenant != "":
		sending += fmt.Sprintf(", oauth: {method: secret, tenant: %q, client_id: %s, expires: 2100-01-01}",
			at.Tenant, graphtest.ClientID)
	}
	var folders string
	if s.junk != "" {
		folders = ", junk: " + s.junk
	}
	if at.Tenant != "" {
		return fmt.Sprintf("  box: {graph: \"https://%s\", %s}\n", s.smtp, sending+folders), "box"
	}

	if s.gibberish {
		common += ", imap_tls: plain"
	}
	return fmt.Sprintf("  sender: {smtp: %q, %s}\n  box: {imap: %q, %s}\n",
		s.smtp, sending, s.imap, common+folders), "sender"
}

// strangersMail returns another agent's canary and a person's message.
func strangersMail(address string) []string {
	id := probes.NewID()
	canary := message.Message{Canary: probes.Canary{ID: id},
		Tag: probes.NewKey([]byte("somebody else's")).Tag(id), From: address, To: address,
		Cluster: "other", Region: "there", Date: time.Now()}
	return []string{
		string(canary.Bytes()), strings.ReplaceAll("From: <anna@provider.test>\nTo: "+
			"<ben@provider.test>\nSubject: lunch\n\nAt noon?\n", "\n", "\r\n"),
	}
}

// startResolver starts a resolver that knows the name, and returns its address.
func (s *settings) startResolver(t *testing.T, n Network) string {
	t.Helper()
	l, err := n.Listen(n.Spare)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(testnet.ServeDNS(l, map[string][]string{".": {"a.root-servers.net."}, s.resolves: {"192.0.2.1"}}))
	return l.Addr().String()
}

// startUnparsableIMAP starts an IMAP server whose replies the agent cannot parse, and
// returns its address.
func startUnparsableIMAP(t *testing.T, n Network) string {
	t.Helper()
	l, err := n.Listen(n.Spare)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range testnet.HostileIMAP() {
		if h.Name == "somebody else's tag" {
			t.Cleanup(testnet.Serve(l, nil, h.Serve))
			return l.Addr().String()
		}
	}
	t.Fatal("testnet has no such server")
	return ""
}

// patience is how long an act may take beyond twice the deadline.
const patience = time.Minute

// running is a running agent, observed through its HTTP server.
type running struct {
	*testing.T
	kind      Kind
	provider  Provider
	timing    roster.Timing
	neverDown bool
	judge     func() *verdict.Result
	journal   *journal.Journal
	handler   http.Handler // of its HTTP server
}

// start runs the host until stop is called, which waits for its end.
func (r *running) start(h setup.Host) (stop func()) {
	n := r.provider.Network()
	started := make(chan daemon.Parts, 1)
	opt := daemon.Options{
		Host: h, Region: "here",
		Network: daemon.Network{Listen: func(string) (net.Listener, error) { return n.Listen(n.HTTP) }, Dial: n.Dial},
		Hooks:   daemon.Hooks{Started: func(p daemon.Parts) { started <- p }},
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- daemon.Run(ctx, opt) }()
	select {
	case parts := <-started:
		r.handler = parts.Handler
		r.judge = parts.Node.Judge
		r.journal = parts.Journal
	case err := <-ended:
		r.Fatal(err)
	}

	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			r.Error(err)
		}
	})
	r.Cleanup(stop)
	return stop
}

// get returns the body of one of the agent's HTTP pages.
func (r *running) get(path string) string {
	answer := httptest.NewRecorder()
	r.handler.ServeHTTP(answer, httptest.NewRequest("GET", "http://localhost"+path, nil))
	return answer.Body.String()
}

// expand adds the duration to a switch that needs one.
func (r *running) expand(name string) string {
	switch name {
	case "late":
		return fmt.Sprintf("late %v", r.timing.Deadline+r.timing.Interval/2)
	case "slow":
		return fmt.Sprintf("slow %v", r.timing.Interval/10)
	}
	return name
}

// waitForAct waits until all expectations of an act are met.
func (r *running) waitForAct(a Act) {
	r.Helper()
	limit := time.Now().Add(2*r.timing.Deadline + patience)
	if r.kind.Name == Real { // the IMAP watchdog and Dovecot's login penalty are not scaled
		limit = limit.Add(3 * time.Minute)
	}
	for {
		missing := r.unmetCondition(a)
		if missing == "" {
			return
		}
		if time.Now().After(limit) {
			r.Fatalf("after %q: %s\n%s", a.Switch, missing, r.canarySummary())
		}
		time.Sleep(r.timing.Interval / 10)
	}
}

// unmetCondition returns an act's first unmet expectation, or "".
func (r *running) unmetCondition(a Act) string {
	v := r.judge().Verdicts[0]
	if r.neverDown && v.Down > 0 {
		r.Fatalf("after %q the region sees the mail fail: %+v", a.Switch, v.Ballots[0].Vote)
	}

	metrics := r.get("/metrics")
	if a.Outcome != probes.InFlight && !r.hasOutcome(a.Outcome) {
		return "no canary is " + a.Outcome.String()
	}
	const outcomes = `mailquorum_canary_outcomes_total{route="mail",service="mail",domain="mail",direction="none",outcome=`
	if label, ok := countedAs[a.Outcome]; ok && sumSeries(metrics, outcomes+strconv.Quote(label)) == 0 {
		return "the metrics count no canary as " + label
	}
	if a.Counter != "" && sumSeries(metrics, a.Counter) <= a.Beyond {
		return a.Counter + " has not counted"
	}
	if b := v.Ballots[0]; a.Votes != "" && summarizeVotes(v) != a.Votes {
		return fmt.Sprintf("the votes are %q, want %q: %+v, account %+v", summarizeVotes(v), a.Votes, b.Vote, b.Account)
	}
	return ""
}

// countedAs has the label under which the metrics count each outcome.
var countedAs = map[probes.Outcome]string{
	probes.Delivered: "delivered", probes.Junked: "delivered",
	probes.Lost: "overdue", probes.Late: "overdue",
	probes.Failed: "refused", probes.Bounced: "refused",
	probes.AuthFailed: "not_counted", probes.Throttled: "not_counted", probes.Policy: "not_counted",
	probes.Unknown: "not_counted",
}

// hasOutcome reports whether a scheduled canary in the journal has an outcome, or has had it before it arrived late.
func (r *running) hasOutcome(want probes.Outcome) (found bool) {
	err := r.journal.All(time.Time{}, time.Now(), func(c probes.Canary) {
		wasLost := want == probes.Lost && c.Outcome == probes.Late
		found = found || !c.Confirm && (c.Outcome == want || wasLost)
	})
	if err != nil {
		r.Fatal(err)
	}
	return found
}

// summarizeVotes puts the verdict of the only region into one word.
func summarizeVotes(v *verdict.Verdict) Votes {
	b := v.Ballots[0]
	switch ticket := b.HasRefusedAccount() || v.ByRoute != nil; {
	case b.IsDown() && ticket:
		return "down, and a ticket"
	case b.IsDown():
		return Down
	case ticket:
		return Ticket
	case b.Vote.Opinion == vote.Up:
		return Up
	}
	return Silent
}

// canarySummary returns the canary metrics and the last transcript, for a failure message.
func (r *running) canarySummary() string {
	var b strings.Builder
	for line := range strings.Lines(r.get("/metrics")) {
		if strings.HasPrefix(line, "mailquorum_canar") && !strings.Contains(line, "_bucket") &&
			!strings.HasSuffix(line, " 0\n") {
			b.WriteString(line)
		}
	}
	return b.String() + r.get("/debug/transcript/mail")
}

// sumSeries adds up the series with the given prefix.
func sumSeries(metrics, series string) (sum float64) {
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, series) {
			// 0 if it is not a number.
			v, _ := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' ')+1:]), 64)
			sum += v
		}
	}
	return sum
}
