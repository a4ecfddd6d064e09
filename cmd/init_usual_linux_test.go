package cmd

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/mail"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/emersion/go-smtp"

	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
)

// These tests run in real time, because a terminal needs that.

const (
	mimecastHost = "eu-smtp-inbound-1.mimecast.com"
	sesHost      = "email-smtp.eu-west-1.amazonaws.com"
	hostedDomain = "provider.test" // that of graphtest.User
)

// startServer starts a further mail server on the internet, at which the user canary can log in.
func (h *host) startServer(n *cluster.Internet, name, domain string, relay mailsim.Relay, aliases ...string) {
	relay.Dial = n.Network.Dial(name)
	relay.LookupMX = func(domain string) (hosts []string, exists bool) {
		records, err := n.DNS.LookupMX(h.Context(), domain)
		for _, r := range records {
			hosts = append(hosts, strings.TrimSuffix(r.Host, "."))
		}
		return hosts, err == nil
	}

	cfg := mailsim.ProviderConfig{Listen: n.Network.Listen, Host: name, Domain: domain, Relay: &relay, CA: n.CA, Names: aliases, MX: name + ":25"}
	if relay.Backend == "" {
		cfg.Submission, cfg.IMAPS = name+":587", name+":993"
		cfg.Users = []mailsim.User{{Name: "canary", Password: cluster.Password}}
	}
	p, err := mailsim.StartProvider(cfg)
	h.must(err)
	h.Cleanup(func() { p.Close() })

	for _, alias := range aliases {
		n.Network.Alias(alias, name)
	}
}

// exchange stands for Microsoft 365 behind Mimecast. It passes mail between Graph and SMTP.
type exchange struct {
	*graphtest.Tenant
	internet *cluster.Internet
}

func (exchange) Mail(string, *smtp.MailOptions) error { return nil }
func (exchange) Rcpt(string, *smtp.RcptOptions) error { return nil }
func (exchange) Reset()                               {}
func (exchange) Logout() error                        { return nil }

func (e exchange) Data(r io.Reader) error {
	mime, err := io.ReadAll(r)
	e.Put("inbox", throughMimecast(mime))
	return err
}

func throughMimecast(mime []byte) []byte {
	return append(fmt.Appendf(nil, "Received: by %s with ESMTP; %s\r\n", mimecastHost, time.Now().Format(time.RFC1123Z)), mime...)
}

// sendOutside takes the requests of Graph that send mail to another domain.
func (e exchange) sendOutside(w http.ResponseWriter, r *http.Request) bool {
	if !strings.HasSuffix(r.URL.Path, "/sendMail") {
		return false
	}
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	mime, _ := base64.StdEncoding.DecodeString(string(body))
	message, _ := mail.ReadMessage(bytes.NewReader(mime))
	to, _ := mail.ParseAddress(message.Header.Get("To"))
	if to.Address == graphtest.User {
		return false
	}

	if conn, err := e.internet.Network.Dial(mimecastHost)(r.Context(), "tcp", domainOf(to.Address)+":25"); err == nil {
		client := smtp.NewClient(conn)
		defer client.Close()
		_ = client.SendMail(graphtest.User, []string{to.Address}, bytes.NewReader(throughMimecast(mime))) // or it is missed
	}
	w.WriteHeader(http.StatusAccepted)
	return true
}

// startMicrosoft starts a tenant whose application has the certificate in microsoft.pem.
func (h *host) startMicrosoft(n *cluster.Internet) {
	e := exchange{graphtest.NewTenant(), n}
	e.CA = n.CA
	e.Intercept(e.sendOutside)
	key := graphtest.NewKey(time.Now().AddDate(1, 0, 0))
	e.Authority.Register(key.Certificate)
	h.write("microsoft.pem", key.PEM())

	graph, err := n.Network.Listen("graph.microsoft.com:443")
	h.must(err)
	n.Network.Alias("login.microsoftonline.com", "graph.microsoft.com")
	h.Cleanup(e.Serve(graph, "graph.microsoft.com", "login.microsoftonline.com"))

	mx, err := n.Network.Listen(mimecastHost + ":25")
	h.must(err)
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return e, nil }))
	go server.Serve(mx)
	h.Cleanup(func() { server.Close() })

	n.DNS.SetMX(hostedDomain, mimecastHost)
	network.Resolver = spfResolver{n.DNS, "spf.protection.outlook.com"}
}

func (h *host) startGoogle(n *cluster.Internet) {
	const google = "smtp.gmail.com"
	h.startServer(n, google, hostedDomain, mailsim.Relay{SmartHost: hostedDomain}, "imap.gmail.com")
	h.startServer(n, mimecastHost, hostedDomain, mailsim.Relay{Backend: google, Clients: []string{n.Network.IP(google).String()}})
	n.DNS.SetMX(hostedDomain, mimecastHost)
	network.Resolver = spfResolver{n.DNS, "_spf.google.com"}
}

var escapeSequence = regexp.MustCompile(`\x1b\[[0-9;]*[A-Za-z]|\r`)

// countRows returns how many rows of 80 columns the screen takes.
func (t *terminal) countRows() (rows int) {
	for line := range strings.Lines(escapeSequence.ReplaceAllString(t.screen.String(), "")) {
		rows += 1 + max(0, utf8.RuneCountInString(line)-2)/80
	}
	return rows
}

// Any further question would get no answer, so the command would not end.
func TestTheUsualPathHasTwelveQuestionsAndTwoScreens(t *testing.T) {
	type answer struct{ question, text string }
	rest := []answer{
		{"Relay or outside mailbox", "ses:eu-west-1"},
		{"Username at the relay", "canary"},
		{"Password at the relay", cluster.Password},
		{"Sender address", "canary@example.net"},
		{"Public name of this host", machine},
		{"Webhook URL of a chat room", ""},
		{"PagerDuty integration key", testPagerKey},
		{"Mail address for tickets", "ops@example.net"},
		{"User name for the status page", ""},
	}

	for name, c := range map[string]struct {
		start   func(*host, *cluster.Internet)
		answers []answer
		account string
	}{
		"Microsoft 365": {
			(*host).startMicrosoft,
			[]answer{{"Address of a test mailbox", graphtest.User}, {"Client ID", graphtest.ClientID}, {"Path of the key", "microsoft.pem"}},
			`provider: microsoft, oauth: {method: key, client_id: "` + graphtest.ClientID + `"}}`,
		},
		"Google": {
			(*host).startGoogle,
			[]answer{{"Address of a test mailbox", "canary@" + hostedDomain}, {"Password of", cluster.Password}},
			`provider: google, smtp: smtp.gmail.com:587`,
		},
		"own server": {
			func(*host, *cluster.Internet) {},
			[]answer{{"Address of a test mailbox", "canary@example.test"}, {"Its SMTP server", "mail.tenant.test"}, {"Password of", cluster.Password}},
			"smtp: mail.tenant.test, imap: mail.tenant.test}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, n := newHostOnInternet(t)
			c.start(h, n)
			h.startServer(n, sesHost, "example.net", mailsim.Relay{})
			n.DNS.SetMX("example.net", sesHost)
			n.DNS.SetMX(machine, machine)

			person := h.runAtTerminal("init --listen " + h.listen)
			answers := slices.Concat(c.answers, rest)
			for i, a := range answers {
				if i == len(c.answers) {
					person.expect("-internal: delivered")
				}
				person.answer(a.question, a.text)
			}
			person.expect("Start the monitor")
			h.must(<-person.done)

			if rows := person.countRows(); len(answers) > 12 || rows > 50 {
				t.Errorf("%d questions on %d rows", len(answers), rows)
			}
			t.Log(len(answers), "questions,", person.countRows(), "rows")
			screen := person.screen.String()
			h.wantAbsent(screen, "Warning", "is not monitored", cluster.Password, testPagerKey)
			h.wantPresent(screen, "-from-relay: delivered", "-to-regions: delivered")
			h.wantPresent(screen, "An outage of inbound mail raises an alert after about 3m40s, and within 5m5s.")
			h.wantPresent(h.read(h.file), c.account, "outside: [relay, regions]", "    gateway: ", "receiver: {name: "+machine+"}",
				"relay: {username: canary, address: canary@example.net, smtp: "+sesHost+":587}")

			scripts, _ := filepath.Glob("*.ps1")
			if (len(scripts) == 1) != (name == "Microsoft 365") {
				t.Fatalf("the scripts are %q", scripts)
			}
			for _, script := range scripts {
				h.wantPresent(h.read(script), "$appId = '"+graphtest.ClientID+"'", "smtp:"+graphtest.User)
			}
		})
	}
}

func TestAFailedStepCanBeCorrectedSkippedOrKept(t *testing.T) {
	for choice, outside := range map[string]string{"skip": "outside: [relay]\n", "keep": "outside: [relay, regions]\n"} {
		t.Run(choice, func(t *testing.T) {
			h, n := newHostOnInternet(t)
			n.DNS.SetMX("mon1.example.net", "mail.outside-2.test") // which refuses that domain
			person := h.runAtTerminal(h.initInside())

			person.answer("Relay or outside mailbox", "mail.outside-1.test")
			person.answer("Username at the relay", "canary@outside-1.test")
			person.answer("Password at the relay", "a typo")
			person.answer("Sender address", "relay@example.test")
			person.expect("expected an address in another domain")
			person.answer("[canary@outside-1.test]", "")
			person.answer("What now", "")
			person.answer("Password at the relay", "canary@outside-1.test")
			person.expect("the file must hold no secret")
			person.answer("Password at the relay", cluster.Password)

			person.answer("Public name of this host", "192.0.2.1")
			person.answer("What now (retry, skip)", "r")
			person.answer("Public name of this host", "mon1.example.net")
			person.answer("What now (retry, keep, skip)", choice)
			person.answer("Webhook URL of a chat room", "")
			person.answer("PagerDuty integration key", "")
			person.answer("Mail address for tickets", "")
			person.answer("User name for the status page", "")
			h.must(<-person.done)

			file := h.read(h.file)
			h.wantPresent(file, outside)
			if hasReceiver := strings.Contains(file, "\nreceiver:"); hasReceiver != (choice == "keep") {
				t.Errorf("the file is:\n%s", file)
			}
			h.want(exitOK, "check example.test-from-relay example.test-internal")
		})
	}
}

func TestASkippedAccountLeavesNoSecret(t *testing.T) {
	h, _ := newHostOnInternet(t)
	person := h.runAtTerminal(h.initInside() + " --receiver none --tickets-to ops@example.net")
	person.answer("Relay or outside mailbox", "canary@outside-1.test")
	person.answer("Its SMTP server", "mail.outside-1.test")
	person.answer("Password of canary@outside-1.test", "a typo")
	person.answer("What now", "skip")
	person.answer("Webhook URL of a chat room", "")
	person.answer("PagerDuty integration key", "")
	person.answer("User name for the status page", "")
	person.expect("Inbound mail to")
	h.must(<-person.done)

	h.wantAbsent(h.snapshot(), "outside-1", "a typo")
}

func TestDomainAddWaitsForThePowerShellCommands(t *testing.T) {
	h, n := newHostOnInternet(t)
	h.startMicrosoft(n)
	h.want(exitOK, "init --no-check --no-controls --provider microsoft --user canary@first.test --key file:microsoft.pem --client-id "+
		graphtest.ClientID+" --listen "+h.listen)

	person := h.runAtTerminal("domain add")
	person.answer("Address of a test mailbox", graphtest.User)
	person.expect("New-ManagementRoleAssignment")
	person.answer("Press Enter when the commands have run", "")
	person.expect("provider.test-internal: delivered")
	h.must(<-person.done)
}
