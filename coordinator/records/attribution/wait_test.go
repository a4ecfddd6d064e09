package attribution

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

var (
	ses       = roster.Provider{Kind: roster.Outside, Name: "ses"}
	gmail     = roster.Provider{Kind: roster.Outside, Name: "google"}
	regions   = roster.Provider{Kind: roster.Monitor, Name: "regions"}
	dns       = roster.Provider{Kind: roster.DNS, Name: "example.com"}
	gateway   = roster.Provider{Kind: roster.Gateway, Name: "mimecast"}
	mailboxes = roster.Provider{Kind: roster.Mailbox, Name: "microsoft"}
	workspace = roster.Provider{Kind: roster.Mailbox, Name: "google"}

	noon = time.Date(2026, 5, 18, 12, 0, 0, 0, time.UTC)
)

// newService returns a service with one route, which has the same name and crosses the providers in that order.
func newService(name string, crossed ...roster.Provider) roster.Service {
	hosts := map[roster.Provider][]string{
		gmail: providers.Google.Domains, workspace: providers.Google.Domains, mailboxes: providers.Microsoft.Domains,
		ses: {"amazonses.com"}, regions: {"example.net"}, gateway: providers.GatewayDomains("mimecast"),
	}

	path := &roster.Path{Domain: "example.com", Providers: crossed, Routes: []roster.PathRoute{{Name: name}}}
	for i, p := range crossed {
		path.Hosts = append(path.Hosts, hosts[p])
		path.Routes[0].Crosses = append(path.Routes[0].Crosses, i)
	}
	return roster.Service{Name: name, Path: path}
}

// newCanary returns a mail that was sent at noon, and arrived a second after its last stamp. Each word of stamps is a
// server, or the time after noon at which the following servers date their fields.
func newCanary(stamps string) probes.Canary {
	c := probes.Canary{Service: "mail", Route: "mail", Outcome: probes.Delivered, Sent: noon}
	var at time.Duration
	for word := range strings.FieldsSeq(stamps) {
		if d, err := time.ParseDuration(word); err == nil {
			at = d
		} else {
			c.Hops = append(c.Hops, probes.Hop{By: word, At: noon.Add(at)})
		}
	}
	c.Latency = at + time.Second
	return c
}

func TestWhatTheHeadersSuggest(t *testing.T) {
	const (
		mimecast = " uk-mta-1.uk.mimecast.lan "
		exchange = " am1pepf.mail.protection.outlook.com am1pr01ca.outlook.office365.com am1pr01mb.eurprd01.prod.outlook.com "

		atGateway = "1 h: The mail waited at Mimecast. Either it was stuck there, or Microsoft did not accept it."
		atGoogle  = "1 h: The mail waited at Google. Either it was stuck there, or Mimecast did not accept it."
		inside    = "The mail waited between two servers of Microsoft, which suggests that it was stuck there."
	)
	fromSES := []roster.Provider{ses, dns, gateway, mailboxes}
	fromGmail := []roster.Provider{gmail, dns, gateway, mailboxes}

	for name, test := range map[string]struct {
		way, suspects []roster.Provider
		stamps, want  string
	}{
		"between two companies": {way: fromSES, stamps: mimecast + "1h" + exchange, want: atGateway},
		"up to the gateway's last header": {
			way:    fromSES,
			stamps: mimecast + "1h relay.mimecast.com" + exchange,
			want:   atGateway,
		},
		"Gmail dates its last header at the attempt that succeeds": {
			way:    fromGmail,
			stamps: "smtp.gmail.com 2002:a05:1::1 1h mail-ej1-f1.google.com" + mimecast + exchange,
			want:   atGoogle,
		},
		"so does Google Workspace": {
			way:    []roster.Provider{workspace, gateway, regions},
			stamps: "smtp.gmail.com 1h mail-ej1-f1.google.com" + mimecast + "mon1.example.net", want: atGoogle,
		},
		"the regions have cleared the sender": {
			way:      fromGmail,
			suspects: []roster.Provider{gateway, mailboxes},
			stamps:   "smtp.gmail.com 1h mail-ej1-f1.google.com" + mimecast + exchange,
			want:     "1 h: The mail waited at Google, which suggests that Mimecast did not accept it.",
		},
		"the regions have cleared the receiver": {
			way:      []roster.Provider{mailboxes, gateway, regions},
			suspects: []roster.Provider{gateway, mailboxes},
			stamps:   exchange + mimecast + "1h mon1.example.net",
			want:     "1 h: The mail waited at Mimecast, which suggests that it was stuck there.",
		},
		"SES adds no header": {
			way: fromSES, stamps: "1h" + mimecast + exchange,
			want: "1 h: The mail waited at Amazon SES. Either it was stuck there, or Mimecast did not accept it.",
		},
		"inside the mailbox provider": {
			way:    fromSES,
			stamps: mimecast + exchange + "1h db1pr01mb.eurprd01.prod.outlook.com",
			want:   "1 h: " + inside,
		},
		"a front end is 20 seconds slow": {
			way: fromSES,
			stamps: mimecast +
				"am1pepf.mail.protection.outlook.com -20s am1pr01ca.outlook.office365.com 1h db1pr01mb.eurprd01.prod.outlook.com",
			want: "1 h: " + inside,
		},
		"the mail store has an inner name": {way: fromSES, stamps: mimecast + exchange + "1h store7", want: "1 h: " + inside},
		"a server's clock is a day ahead": {
			way:    fromSES,
			stamps: mimecast + "24h relay.mimecast.com 1h" + exchange,
			want:   atGateway,
		},
		"a server's clock is a day behind": {
			way:    fromSES,
			stamps: mimecast + "-24h relay.mimecast.com 1h" + exchange,
			want:   atGateway,
		},
		"a wrong clock is not where the mail waited": {
			way:    fromSES,
			stamps: "24h" + mimecast + "0s" + exchange + "1h db1pr01mb.eurprd01.prod.outlook.com",
			want:   "1 h: " + inside,
		},
		"nobody knows whose server it is": {
			way: fromSES, stamps: "mx.unknown.example 1h" + exchange,
			want: "1 h: The mail waited on its way from Amazon SES to Microsoft, " +
				"which points to Amazon SES, Mimecast or Microsoft.",
		},
		"several waits of less than a minute": {way: fromSES, stamps: "50s" + mimecast + "100s" + exchange},
		"a wrong clock delays no mail":        {way: fromSES, stamps: "10m" + mimecast + "2s" + exchange},
	} {
		t.Run(name, func(t *testing.T) {
			ro := &roster.Roster{Services: []roster.Service{newService("mail", test.way...)}}
			waits := NewWaits(api.Incident{Services: []string{"mail"}, Suspects: test.suspects}, ro)
			waits.Add(newCanary(test.stamps))

			got := ""
			if w, ok := (api.Tally{Waits: waits.List()}).LongestWait(); ok {
				got = duration.Format(w.Length, duration.Short) + ": " + wording.Suggestion(w)
			}
			if got != test.want {
				t.Errorf("longest wait of a mail with the stamps %q:\n got %q\nwant %q", test.stamps, got, test.want)
			}
		})
	}
}

func TestTheLongestWaitIsKeptAndChargesNobody(t *testing.T) {
	ro := &roster.Roster{Services: []roster.Service{newService("mail", ses, gateway, mailboxes)}}
	both := []roster.Provider{gateway, mailboxes}
	in := api.Incident{
		Services:   []string{"mail"},
		Suspects:   both,
		Suspicions: []api.Suspicion{{Service: "mail", From: noon, Suspects: both}},
	}

	waits := NewWaits(in, ro)
	for _, held := range []string{"5m", "20m", "10m"} {
		waits.Add(newCanary("relay.mimecast.com a.outlook.com " + held + " b.outlook.com"))
	}
	in.Waits = waits.List()
	if len(in.Waits) != 1 || in.Waits[0].Length != 20*time.Minute {
		t.Errorf("waits after mail was held for 5, 20 and 10 minutes = %+v, want one of 20 minutes", in.Waits)
	}

	in = Apply(in, ro)
	if in.Attribution != nil {
		t.Errorf("attribution from the headers alone = %+v, want none", in.Attribution)
	}
	if diff := cmp.Diff([]roster.Provider{gateway, mailboxes}, in.Suspects); diff != "" {
		t.Errorf("suspects of the incident, which headers must not narrow (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]roster.Provider{gateway, mailboxes}, in.Suspicions[0].Suspects); diff != "" {
		t.Errorf("suspects of the downtime, which headers must not narrow (-want +got):\n%s", diff)
	}
}
