package cmd

import (
	"fmt"
	"strings"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

func TestStatusNamesThePartyAndWhatIsNotWatched(t *testing.T) {
	both := []roster.Party{{Kind: roster.Gateway, Name: "mimecast"}, {Kind: roster.Mailbox, Name: "microsoft"}}
	var b strings.Builder
	writeStatus(&b, api.Status{NotWatched: []string{"Mail to a.test is not watched."}, Services: []api.Service{
		{Name: "in", State: api.Down, Suspects: both},
		{Name: "out", State: api.Up, Suspects: []roster.Party{{Kind: roster.Outside, Name: "fastmail"}}},
		{Name: "within", State: api.Up},
	}})

	const want = `
in: the trouble is at Mimecast or Microsoft
out: a route has trouble at Fastmail

Mail to a.test is not watched.
To watch it, add an account`
	if !strings.Contains(b.String(), want) {
		t.Errorf("want %s\nin:\n%s", want, &b)
	}
}

func TestStatusSaysWhatItWaitsFor(t *testing.T) {
	for want, s := range map[string]api.Status{
		"has just started or reloaded":            {Starting: true},
		"delivery/acme/1 stays open, waiting for": {Services: []api.Service{{Name: "mx", State: api.Recovering, Incident: "delivery/acme/1"}}},
	} {
		var b strings.Builder
		if writeStatus(&b, s); !strings.Contains(b.String(), want) {
			t.Errorf("want %q in:\n%s", want, &b)
		}
	}
}

func TestTheStatusOfManyServicesIsShort(t *testing.T) {
	var s api.Status
	for i := range 300 {
		s.Services = append(s.Services, api.Service{Name: fmt.Sprint("s", i), State: api.Up})
		if i >= 200 {
			s.Services[i].State = api.Down
		}
	}

	var out strings.Builder
	writeStatus(&out, s)
	text := out.String()
	if !strings.Contains(text, "s200") || !strings.Contains(text, "294 services are not listed: 94 down, 200 up.") || strings.Count(text, "\n") > 60 {
		t.Errorf("it says:\n%s", text)
	}
}
