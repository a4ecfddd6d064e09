package agent

import (
	"net"
	"testing"
	"time"

	"github.com/foxcpp/go-mockdns"

	"mailquorum/internal/cluster/node"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
)

func TestFactsDecideABounceBeforeItsWords(t *testing.T) {
	policy := probes.Reply{Code: 550, Enhanced: "5.7.1", Text: "no"}
	sender := probes.Reply{Code: 550, Enhanced: "5.7.1", Text: "Sender address rejected"}
	full := probes.Reply{Code: 552, Enhanced: "5.2.2", Text: "mailbox full"}
	for _, c := range []struct {
		name    string
		senders []string
		dsn     message.DSN
		want    probes.Outcome
	}{
		{"our own server's policy", []string{"a"}, message.DSN{Reply: policy}, probes.Policy},
		{"a later hop's policy", []string{"a"}, message.DSN{Reply: policy, Remote: "mx.test"}, probes.Bounced},
		{"a later hop refuses our only sender", []string{"a"}, message.DSN{Reply: sender, Remote: "mx.test"}, probes.Policy},
		{"a second sender can overrule that", []string{"a", "b"}, message.DSN{Reply: sender, Remote: "mx.test"}, probes.Bounced},
		{"our mailbox is full", []string{"a", "b"}, message.DSN{Reply: full, Remote: "mx.test"}, probes.Policy},
		{"no reply", []string{"a"}, message.DSN{}, probes.Bounced},
	} {
		a := &Agent{node: &node.Node{}}
		a.node.Roster = &roster.Roster{Services: []roster.Service{{Name: "mail"}}}
		for _, from := range c.senders {
			a.routes = append(a.routes, &route{agent: a, Route: Route{Submit: smtp.Config{From: from}}})
		}
		if got := a.routes[0].bounceOutcome(&c.dsn); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

// A route straight to the MX has no account that the server could object to.
func TestARefusalAtAnExchangerThatWorkedIsAFailure(t *testing.T) {
	toExchanger := func(cfg *Config) {
		to := &cfg.Routes[0].Submit
		to.Address = ""
		to.Username = ""
		to.Password = secret.Secret{}
		to.Domain = "provider.test"
		to.TLS = probes.Opportunistic
		to.Resolver = &mockdns.Resolver{Zones: map[string]mockdns.Zone{
			"provider.test.":      {MX: []net.MX{{Host: "mail.provider.test.", Pref: 10}}},
			"mail.provider.test.": {A: []string{"10.0.0.1"}}, // the network's first host
		}}
	}
	for _, reply := range []string{"451 4.7.1 Try again later", "550 5.7.1 no", "554 5.7.1 Relay access denied"} {
		t.Run(reply, func(t *testing.T) {
			inWorld(t, toExchanger, func(w *world) {
				w.has(2*time.Minute, probes.Delivered)
				w.provider.Set(mailsim.RcptReply(reply))
				w.within(2*time.Minute, "evidence against it", func() bool { return w.hasFailure() })
			})
		})
	}
}
