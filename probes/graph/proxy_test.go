package graph

import (
	"context"
	"testing"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/proxytest"
)

type fixedToken struct{}

func (fixedToken) Token(context.Context) (secret.Secret, error) { return secret.New("token"), nil }
func (fixedToken) Reject(secret.Secret) bool                    { return false }

// All regions of a company may share one proxy, so its own trouble must not count against Microsoft.
func TestWhoseFaultAProxysRefusalIs(t *testing.T) {
	proxy := proxytest.Start(t, "127.0.0.1:1")
	sender := NewSender(smtp.Config{Address: "https://graph.test", Username: graphtest.User, Tokens: fixedToken{}})
	send := func(want probes.Outcome) {
		t.Helper()
		_, err := sender.Send(t.Context(), smtp.Message{Content: []byte("mail")}, nil)
		if e := probes.AsError(probes.StageNone, err); e == nil || e.Outcome != want || e.Stage != probes.StageConnect || e.Hint == "" {
			t.Errorf("want %v, got %#v: %v", want, e, err)
		}
	}

	send(probes.Unknown) // it cannot reach the server, and its own uplink may be the cause
	for _, status := range []int32{403, 407, 500, 502, 503, 504} {
		proxy.Refusal.Store(status)
		send(probes.Unknown)
	}
	t.Setenv("HTTPS_PROXY", "http://127.0.0.1:1")
	send(probes.Unknown)
}
