package check

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/agent"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/oauth"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

// checked checks a route three times at a healthy provider, after change has edited the configuration.
// It returns the results and their table. Separate functions inject provider faults.
func checked(t *testing.T, change func(*agent.Route, *reader.Config), meanwhile ...func(*mailsim.Provider)) (results []Result, table string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.NewNetwork()
		p, err := mailsim.StartProvider(mailsim.ProviderConfig{Listen: n.Listen, Domain: "provider.test",
			SMTPS: "mail.provider.test:465", IMAPS: "mail.provider.test:993", IMAP: "mail.provider.test:143",
			Users: []mailsim.User{{Name: "canary", Password: "secret-1"}, {Name: "gone"}}})
		if err != nil {
			t.Fatal(err)
		}
		p.Set(mailsim.Bounce, "gone")
		defer p.Close()
		trust := &tls.Config{RootCAs: p.RootCAs()}
		box := reader.Config{Name: "inbox", Address: "mail.provider.test:993", TLSConfig: trust, Username: "canary",
			Password: secret.New("secret-1"), Dial: n.Dial("agent.test")}
		r := agent.Route{Service: "mail", To: "canary@provider.test", Mailbox: "inbox",
			Submit: smtp.Config{Address: "mail.provider.test:465", TLS: probes.Implicit, TLSConfig: trust, Username: "canary",
				Password: secret.New("secret-1"), From: "canary@provider.test", Dial: n.Dial("agent.test")}}
		if change != nil {
			change(&r, &box)
		}
		var routes []agent.Route
		for _, name := range []string{"a", "b", "c"} {
			r.Name = name
			routes = append(routes, r)
		}
		var others sync.WaitGroup
		for _, f := range meanwhile {
			others.Go(func() { f(p) })
		}
		synctest.Wait()
		results = Run(context.Background(), Options{Routes: routes, Mailboxes: []reader.Config{box}, Cluster: "test", Region: "here", Deadline: time.Minute})
		others.Wait()
		var b bytes.Buffer
		Table(&b, results, nil)
		table = b.String()
	})
	return results, table
}

func TestCheck(t *testing.T) {
	results, table := checked(t, nil)
	for _, r := range results {
		if !r.OK || r.Error != "" || r.Hint != "" {
			t.Errorf("%+v\n%s", r, table)
		}
	}
}

// A failure names the server at which it happened, and what to do.
func TestAFailureNamesItsServer(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*agent.Route, *reader.Config)
		want   probes.Outcome
		said   []string
	}{
		{"password of the mailbox", func(_ *agent.Route, m *reader.Config) { m.Password = secret.New("wrong") }, probes.AuthFailed,
			[]string{"failed at retrieve: mailbox inbox at mail.provider.test:993: login: NO [AUTHENTICATIONFAILED]", "what to do: the server refuses the login: check user name and password"}},
		{"password of the submission", func(r *agent.Route, _ *reader.Config) { r.Submit.Password = secret.New("wrong") }, probes.AuthFailed,
			[]string{"failed at auth: mail.provider.test:465: 535", "what to do: wrong username or password"}},
		{"port of the mailbox", func(_ *agent.Route, m *reader.Config) { m.Address = "mail.provider.test:1" }, probes.Failed,
			[]string{"mailbox inbox at mail.provider.test:1: connecting: ", "what to do: nothing listens on that port"}},
		{"silent mailbox", func(_ *agent.Route, m *reader.Config) { m.TLS = probes.STARTTLS }, probes.Failed,
			[]string{"mailbox inbox at mail.provider.test:993: greeting: no answer in time", "what to do: the server sends no greeting"}},
		{"port of the submission", func(r *agent.Route, _ *reader.Config) { r.Submit.Address = "mail.provider.test:1" }, probes.Failed,
			[]string{"failed at connect: mail.provider.test:1: ", "what to do: nothing listens on that port"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			results, table := checked(t, c.change)
			for _, r := range results {
				if r.Outcome != c.want || r.Hint == "" {
					t.Errorf("%+v", r)
				}
			}
			for _, said := range c.said {
				if strings.Count(table, said) != len(results) {
					t.Errorf("want %q of each of:\n%s", said, table)
				}
			}
		})
	}
}

// A mailbox that cannot be read for a moment is tried again until the deadline, as an agent tries it.
func TestAMailboxIsTriedAgain(t *testing.T) {
	for what, trouble := range map[string]func(p *mailsim.Provider, on bool){
		"no connection": func(p *mailsim.Provider, on bool) { p.SetIMAPDown(on) },
		"no answer":     func(p *mailsim.Provider, on bool) { p.SetIMAPFrozen(on) },
	} {
		results, table := checked(t, nil, func(p *mailsim.Provider) {
			trouble(p, true)
			time.Sleep(10 * time.Second)
			trouble(p, false)
		})
		for _, r := range results {
			if !r.OK {
				t.Errorf("%s for ten seconds: %+v\n%s", what, r, table)
			}
		}
	}
}

// Waiting does not mend a certificate. A check that tried again would end with a refused connection.
func TestABadCertificateIsNotTriedAgain(t *testing.T) {
	_, table := checked(t, func(_ *agent.Route, m *reader.Config) { m.TLSConfig = &tls.Config{RootCAs: x509.NewCertPool()} }, func(p *mailsim.Provider) {
		time.Sleep(time.Second)
		p.SetIMAPDown(true)
	})
	if !strings.Contains(table, "set ca_file") {
		t.Error(table)
	}
}

// Nor does waiting mend the wrong TLS mode.
func TestTheWrongTLSModeIsNotTriedAgain(t *testing.T) {
	_, table := checked(t, func(_ *agent.Route, m *reader.Config) { m.Address = "mail.provider.test:143" }, func(p *mailsim.Provider) {
		time.Sleep(time.Second)
		p.SetIMAPDown(true)
	})
	if !strings.Contains(table, "set imap_tls: starttls") {
		t.Error(table)
	}
}

// With STARTTLS at a port that expects TLS first, both sides wait for the other, which looks like a hang.
func TestASilentPortIsExplainedWhileTheCheckWaits(t *testing.T) {
	for mode, want := range map[probes.TLSMode]bool{probes.STARTTLS: true, probes.Implicit: false} {
		synctest.Test(t, func(t *testing.T) {
			var shown bytes.Buffer
			c := &run{
				opt:       Options{Deadline: time.Minute, Progress: func(s Step) { Line(&shown, s) }},
				mailboxes: map[string]*mailbox{"inbox": newMailbox(reader.Config{Name: "inbox", TLS: mode})},
			}
			c.waitForMailbox(t.Context(), "inbox")
			if got := strings.Contains(shown.String(), "its TLS mode must be implicit"); got != want {
				t.Errorf("with %v, the advice is shown = %t, want %t:\n%s", mode, got, want, &shown)
			}
		})
	}
}

// A bounce that names another recipient counts only if the test message stays away.
func TestABounceThatNamesAnotherRecipient(t *testing.T) {
	for mode, want := range map[mailsim.Mode]probes.Outcome{
		mailsim.BounceOfCopy:  probes.Delivered,
		mailsim.BounceOfAlias: probes.Bounced,
	} {
		results, table := checked(t, nil, func(p *mailsim.Provider) { p.Set(mode) })
		for _, r := range results {
			if r.Outcome != want {
				t.Errorf("with %v the outcome is %v, want %v:\n%s", mode, r.Outcome, want, table)
			}
		}
	}
}

// The check reports a bounce and its origin at once.
func TestABounceIsTold(t *testing.T) {
	results, table := checked(t, func(r *agent.Route, _ *reader.Config) { r.To = "gone@provider.test" })
	for _, r := range results {
		if r.Outcome != probes.Bounced || r.Reply != "550 5.1.1 bounced by switch" || r.Hint == "" {
			t.Errorf("%+v\n%s", r, table)
		}
	}
	if want := "failed at transit: bounced by mail.provider.test: 550 5.1.1 bounced by switch"; strings.Count(table, want) != len(results) {
		t.Errorf("the table:\n%s", table)
	}
}

// amavis replies 451 to the message while the server behind it is down.
func TestARefusalAfterDataIsNotCalledAccepted(t *testing.T) {
	results, table := checked(t, nil, func(p *mailsim.Provider) { p.Set(mailsim.DeferData) })
	for _, r := range results {
		if r.Outcome != probes.Failed || r.Stage != probes.StageData || !strings.Contains(r.Error, "451 4.7.1") || strings.Contains(table, "accepted") {
			t.Fatalf("%+v\n%s", r, table)
		}
	}
}

// Mail in the junk folder was delivered: it has not "failed at delivered".
func TestJunkIsTold(t *testing.T) {
	results, table := checked(t, nil, func(p *mailsim.Provider) { p.Set(mailsim.Junk) })
	if want := "failed at transit: delivered, but into the junk folder Junk\n"; strings.Count(table, want) != len(results) {
		t.Errorf("the table:\n%s", table)
	}
}

// The newest result for a mailbox counts, and names the mailbox.
func TestRecordScan(t *testing.T) {
	p := newMailbox(reader.Config{Name: "inbox", Address: "imap.test:993"})
	if p.err.Load() != nil {
		t.Error("a failure before anything was said")
	}
	p.recordScan(nil)
	p.recordScan(&probes.Error{Stage: probes.StageRetrieve, Outcome: probes.Throttled, Reply: probes.Reply{Code: 400, Text: "busy"}, Hint: "fewer"})
	<-p.ready // it was read
	if e := p.err.Load(); e == nil || e.Error() != "retrieve: mailbox inbox at imap.test:993: 400 busy" || e.Hint != "fewer" {
		t.Errorf("%v", e)
	}
}

// The line for Nagios includes the advice.
func TestNagiosSaysWhatToDo(t *testing.T) {
	var b bytes.Buffer
	if code := WriteNagios(&b, []Result{{Route: "a", Outcome: probes.AuthFailed, Error: "auth: no", Hint: "this | that"}}, nil); code != NagiosCritical {
		t.Errorf("code %d", code)
	}
	if want := "MAILQUORUM CRITICAL - 0 of 1 routes deliver; a: auth: no (what to do: this / that)\n"; b.String() != want {
		t.Errorf("%q", b.String())
	}
}

// A canary is lost only if all mail was read.
func TestUnreadMailIsUnknown(t *testing.T) {
	for mode, want := range map[string]probes.Outcome{"normal": probes.Unknown, "drop": probes.Lost} {
		synctest.Test(t, func(t *testing.T) {
			n, tenant := memnet.NewNetwork(), graphtest.NewTenant()
			l, err := n.Listen("graph.test:443")
			if err != nil {
				t.Fatal(err)
			}
			defer time.Sleep(time.Minute) // net/http lingers on closed connections
			defer tenant.Serve(l, "graph.test")()
			tenant.SetMode(mode)
			tenant.Refuse("$value", http.StatusNotFound, "ErrorItemNotFound")
			address, trust, dial := "https://graph.test", &tls.Config{RootCAs: tenant.CA.CertPool()}, n.Dial("agent.test")
			tokens, err := oauth.New(oauth.Config{Endpoint: address + "/token", ClientID: graphtest.ClientID, ClientSecret: secret.New(graphtest.ClientSecret),
				Scopes: []string{address + "/.default"}, Client: &http.Client{Transport: &http.Transport{DialContext: dial, TLSClientConfig: trust, DisableKeepAlives: true}}})
			if err != nil {
				t.Fatal(err)
			}
			r := Run(t.Context(), Options{Cluster: "test", Region: "here", Deadline: 10 * time.Second,
				Mailboxes: []reader.Config{{Name: "inbox", Protocol: probes.Graph, Address: address, Username: graphtest.User, Tokens: tokens, TLSConfig: trust, Dial: dial}},
				Routes: []agent.Route{{Name: "a", Service: "mail", Protocol: probes.Graph, To: graphtest.User, Mailbox: "inbox",
					Submit: smtp.Config{Address: address, Username: graphtest.User, From: graphtest.User, Tokens: tokens, TLSConfig: trust, Dial: dial}}}})[0]
			if r.Outcome != want || strings.Contains(r.Error, "some mail could not be read") != (want == probes.Unknown) {
				t.Errorf("%s: want %v: %+v", mode, want, r)
			}
		})
	}
}

func TestMailInAnotherFolderFailsTheCheck(t *testing.T) {
	results, table := checked(t, nil, func(p *mailsim.Provider) { p.Set(mailsim.SortInto("Trash")) })
	for _, r := range results {
		if r.OK || r.Outcome != probes.Delivered || !strings.Contains(table, "into the folder Trash") {
			t.Errorf("want a failure that names the folder: %+v\n%s", r, table)
		}
	}
}
