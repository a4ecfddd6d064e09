//go:build !race

package cmd

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

const slackURL = "https://hooks.slack.com/services/T/B/planted"

func TestInitTakesAChatRoomFromFlags(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		line := h.initInside() + " --dry-run --chat env:CHAT"
		for _, c := range []struct{ url, flags, want string }{
			{slackURL, "", "room: {type: slack}\n"},
			{slackURL, "", "  page: [room]\n  ticket: [room]\n"},
			{slackURL, " --chat-for alerts --tickets-to ops@example.net", "  page: [room]\n  ticket: [tickets]\n"},
			{slackURL, " --chat-for tickets", "  for: 2m\n  ticket: [room]\n"},
			{"https://chat.googleapis.com/v1/spaces/A/messages?key=planted&token=planted", "", "room: {type: google-chat}"},
			{"https://x.logic.azure.com/planted", "", "Warning: Microsoft announced"},
			{"http://10.1.2.3:8065/hooks/planted", " --chat-type slack", `room: {type: slack, allow: ["10.1.2.3"]}`},
		} {
			h.Setenv("CHAT", c.url)
			h.want(exitOK, line+c.flags, c.want)
		}

		for _, c := range []struct{ url, flags, want string }{
			{"https://chat.example.net/hooks/planted", "", "--chat-type: an answer is needed"},
			{"https://chat.example.net/hooks/planted", " --chat-type irc", "expected one of slack, teams, google-chat"},
			{"http://8.8.8.8/hooks/planted", " --chat-type slack", "expected https://"},
			{"https://hooks.slack.com/triggers/planted", "", "Slack workflow"},
			{slackURL, " --chat " + slackURL, "expected file:PATH or env:NAME"},
		} {
			h.Setenv("CHAT", c.url)
			h.want(exitUsage, line+c.flags, c.want)
		}

		h.Setenv("CHAT", "https://discord.com/api/webhooks/1/planted")
		h.want(exitOK, h.initInside()+" --no-check --chat env:CHAT", "is in Discord", "Alerts go to the chat room")
		h.wantPresent(h.read("eu/secrets/room"), "/planted/slack\n")

		h.write("eu/secrets/room", "https://chat.googleapis.com/v1/spaces/A/messages?key=planted")
		h.want(exitOK, "apply --dry-run --force", "is a URL of Google Chat", "use google-chat")
	})
}

// A person without a pager answers the questions, and then silences the alerts in the browser.
func TestInitSetsUpAChatRoomAndALogin(t *testing.T) {
	h := newWorld(t).newHost("eu")
	room := &cluster.Room{}
	server := httptest.NewServer(room)
	defer server.Close()
	person := h.runAtTerminal("init --no-controls --password env:PASSWORD --receiver none --outside-user none --region eu --listen " +
		h.listen + h.accountFlags("smtps", "imaps"))

	room.Refusal.Store(http.StatusNotFound)
	for _, next := range []string{"What now (retry, keep, skip)", "PagerDuty integration key"} {
		person.answer("Webhook URL of a chat room", server.URL+"/planted")
		person.answer("Type of the room", "s")
		person.answer("What the room gets", "")
		person.answer("Post a test message", "")
		person.expect(next)
		room.Refusal.Store(0)
		person.answer("", "")
	}
	person.answer("Mail address for tickets", "")

	person.answer("User name for the status page", "ann")
	person.answer("New password for ann", "short")
	person.answer("New password for ann", "planted-sesame")
	person.answer("The same password again", "planted-typo")
	person.answer("New password for ann", "planted-sesame")
	person.answer("The same password again", "planted-sesame")
	person.answer("PEM file of a certificate", "")
	person.expect("ssh -L")
	h.must(<-person.done)

	h.wantAbsent(person.screen.String(), "planted")
	if messages := room.Messages(); len(messages) != 1 || !strings.Contains(messages[0], "TEST") {
		t.Errorf("the room has %q, want one test message", messages)
	}

	_, login, _ := strings.Cut(h.read(h.file), `login_listen: "`)
	login, _, _ = strings.Cut(login, `"`)
	h.start()
	h.await("status", "eu")
	h.want(exitFailure, "run", "already running", "mailquorum status", "http://"+h.listen)

	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	h.wantAnswer(c, "http://"+h.listen+"/act/", "", http.StatusOK, `<a href="http://`+login+`/act/">log in`)
	h.wantAnswer(c, "http://ann:planted-typo@"+login+"/act/", "", http.StatusUnauthorized, "")
	h.wantAnswer(c, "http://ann:planted-sesame@"+login+"/act/", "kind=silence&for=1h", http.StatusOK, "silence by ann")
}

// writeCertificate writes a certificate for the names to cert.pem, and its key to key.pem.
func (h *host) writeCertificate(ca *mailsim.CA, names ...string) {
	leaf, err := ca.Leaf(names...)
	h.must(err)
	key, err := x509.MarshalPKCS8PrivateKey(leaf.PrivateKey)
	h.must(err)
	h.write("cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Certificate[0]})))
	h.write("key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
}

func TestInitSetsUpALoginWithACertificate(t *testing.T) {
	onInternet(t, func(h *host, n *cluster.Internet) {
		h.writeCertificate(n.CA, "*.example.net", machine)
		line := h.initInside() + " --no-check --login-user ann --login-password env:PASSWORD --login-cert cert.pem"
		h.want(exitUsage, h.initInside()+" --no-check --login-user ann", "--login-password")
		h.want(exitUsage, line, "--login-key: cert.pem does not hold the private key")
		h.want(exitUsage, line+" --login-key key.pem --login-host other.test", "--login-host", "not other.test")

		_, url, _ := strings.Cut(h.want(exitOK, line+" --login-key key.pem", "log in at https://"+machine+":"), "log in at https://")
		h.start()
		h.await("status", "eu")

		c := &http.Client{Transport: &http.Transport{
			DialContext: network.Dial, TLSClientConfig: &tls.Config{RootCAs: n.CA.CertPool()}, DisableKeepAlives: true,
		}}
		h.wantAnswer(c, "https://ann:"+cluster.Password+"@"+strings.Fields(url)[0]+"/act/", "", http.StatusOK, "You act as ann")
	})
}

// The first host has a login from init, and the two new ones have no web.yml.
func TestRegionsCanBeAddedToAHostWithALogin(t *testing.T) {
	for name, flags := range map[string]string{"on loopback": "", "with a certificate": " --login-cert cert.pem --login-key key.pem"} {
		t.Run(name, func(t *testing.T) {
			onInternet(t, func(eu *host, n *cluster.Internet) {
				eu.writeCertificate(n.CA, "status.example.net")
				eu.want(exitOK, eu.initWithPager()+" --login-user ann --login-password env:PASSWORD"+flags)
				eu.start()
				eu.await("config check", "nothing is wrong")

				others := []*host{eu.newHost("us"), eu.newHost("sa")}
				eu.addToFile("regions:\n  eu: {address: " + eu.address + "}\n")
				for _, h := range others {
					eu.addToFile("  " + h.name + ": {address: " + h.address + ", listen: " + h.listen + "}\n")
				}
				eu.want(exitOK, "region add", "A new host has no login")
				for _, h := range others {
					h.want(exitOK, "join "+h.name+".join")
					h.start()
				}
				eu.want(exitOK, "apply")

				time.Sleep(8 * time.Minute)
				eu.want(exitOK, "apply", "Nothing to do")
				for _, h := range append(others, eu) {
					_, faults := h.try("config check")
					h.wantAbsent(faults, "login", "web.yml")
					h.wantAbsent(h.log.String(), `"ticket"`, "ERROR")
				}
				c := &http.Client{Transport: &http.Transport{DialContext: network.Dial, DisableKeepAlives: true}}
				eu.wantAnswer(c, "http://"+others[0].listen+"/act/", "", http.StatusOK, `runbook#login">set up a login`)
			})
		})
	}
}

func TestDomainAddOffersTheServersAndTheCAOfAnExistingAccount(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")

	h.want(exitUsage, "domain add shop.test --password env:PASSWORD --no-check", "--provider or --smtp")
	person := h.runAtTerminal("domain add shop.test --gateway none --no-check")
	person.answer("[canary@shop.test]", "")
	person.answer("["+h.provider.Addr("smtps")+"]", "")
	person.answer("["+h.provider.Addr("imaps")+"]", "")
	person.expect("checked with ca.pem")
	person.answer("Password of canary@shop.test", testPassword)
	h.must(<-person.done)

	if file := h.read(h.file); strings.Count(file, "ca_file: ca.pem}") != 2 {
		t.Errorf("the file is:\n%s", file)
	}
}

func TestDomainRemoveUndoesDomainAdd(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		h.want(exitFailure, "domain remove shop.test", "mailquorum init")
		h.want(exitOK, h.initInside()+relayFlags+" --no-check")
		before := h.read(h.file)
		h.want(exitFailure, "domain remove example.test", "the only domain")

		h.want(exitOK, addShop+" --no-check")
		h.want(exitOK, "domain remove Shop.test.", "stay in the history", "Removed the account shop.test",
			"spare@shop.test still exists", "still in eu/secrets/shop.test", "mailquorum apply")
		h.want(exitFailure, "domain remove shop.test", "has no domain shop.test", "It has example.test")
		if h.read(h.file) != before || h.read("eu/secrets/shop.test") != cluster.Password+"\n" {
			h.Errorf("the secret has changed, or the file:\n%s", h.read(h.file))
		}

		h.want(exitOK, addShop+" --no-check")
		h.addToFile("host_secrets: [shop.test]\n")
		h.want(exitOK, "domain remove shop.test", "other settings refer to them")

		h.edit("domains:\n", "domains:\n  alias.test: {account: inside, address: canary@alias.test}\n")
		h.want(exitOK, "domain remove alias.test", "The account inside and its secret stay")
	})
}

func TestResumeTakesADomain(t *testing.T) {
	onSite(t, twoDomains, func(s site) {
		s.want("resume shop.test", "has no silence")
		s.want("maintenance shop.test --from 22:00 --for 1h")
		s.want("resume shop.test", "has begun yet", "to end it early: mailquorum resume ")

		s.want("silence shop.test --for 1h")
		s.want("silence example.test --for 1h")
		s.want("resume shop.test", "Ended the silence of shop.test from ", "alerts are on again")
		time.Sleep(time.Second)
		if status := s.want("status", "silence of example.test", "maintenance of shop.test"); strings.Contains(status, "silence of shop") {
			t.Errorf("the status is:\n%s", status)
		}

		s.want("silence all --for 2h")
		s.want("resume example.test", "has several", "silence of example.test from", "silence of all domains from")
		s.want("resume shop.test", "covers other mail too", "silence of all domains from")
	})
}

func TestResumeTakesEveryNameThatSilenceTakes(t *testing.T) {
	onSite(t, twoDomains, func(s site) {
		for _, names := range []string{"Shop.test", "SHOP.test-inbound", "Acme", "tenant.test", "shop.test acme", "all"} {
			s.want("silence "+names+" --for 1h", "to end it early")
			s.want("resume "+names, "Ended the silence of ", "alerts are on again")
			time.Sleep(time.Minute)
		}
	})
}
