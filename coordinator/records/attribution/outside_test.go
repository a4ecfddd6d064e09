package attribution

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestOnlyAWaitInsideTheOutsideProviderIsAHold(t *testing.T) {
	const (
		sent     = "a.outlook.com relay.mimecast.com "
		atGoogle = sent + "mx.google.com 30m store.google.com"
	)
	toGmail := []roster.Provider{mailboxes, gateway, dns, gmail}

	for name, test := range map[string]struct {
		way  []roster.Provider
		mail []string // the stamps of messages that are sent ten minutes apart, or "refused"
		want string   // in minutes
	}{
		"between two of its servers": {toGmail, []string{atGoogle}, "0-30"},
		"several in a row":           {toGmail, []string{atGoogle, atGoogle}, "0-40"},
		"at the handover to it":      {toGmail, []string{sent + "30m mx.google.com store.google.com"}, ""},
		"at the gateway too":         {toGmail, []string{sent + "5m mx.google.com 30m store.google.com"}, ""},
		"another waits elsewhere":    {toGmail, []string{atGoogle, sent + "5m mx.google.com"}, "0-10 15-30"},
		"another is refused":         {toGmail, []string{atGoogle, "refused"}, "0-10 11-30"},
		"the domain is at the same company": {
			[]roster.Provider{gmail, dns, workspace}, []string{"a.google.com 30m mx.google.com b.google.com c.google.com"}, "",
		},
		"a gateway lies between the two": {
			[]roster.Provider{workspace, gateway, dns, gmail},
			[]string{"a.google.com relay.mimecast.com mx.google.com 30m store.google.com"},
			"0-30",
		},
	} {
		t.Run(name, func(t *testing.T) {
			ro := &roster.Roster{Services: []roster.Service{newService("mail", test.way...)}}
			waits := NewWaits(api.Incident{Services: []string{"mail"}}, ro)
			for i, stamps := range test.mail {
				c, later := newCanary(stamps), time.Duration(i)*10*time.Minute
				c.Sent, c.HasFailed = c.Sent.Add(later), true
				for k := range c.Hops {
					c.Hops[k].At = c.Hops[k].At.Add(later)
				}
				if stamps == "refused" {
					c.Outcome, c.Hops = probes.Failed, nil
				}
				waits.Add(c)
			}

			var got []string
			for _, h := range waits.ListOutsideHolds() {
				got = append(got, fmt.Sprintf("%.0f-%.0f", h.From.Sub(noon).Minutes(), h.To.Sub(noon).Minutes()))
			}
			if strings.Join(got, " ") != test.want {
				t.Errorf("holds = %q, want %q", got, test.want)
			}
		})
	}
}
