package cmd

import (
	"io"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

func TestWhichSilenceResumeEnds(t *testing.T) {
	now := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	service := func(name, domain string, crosses ...int) api.Service {
		return api.Service{Name: name, Provider: "mimecast", Path: &roster.Path{
			Domain:    domain,
			Providers: []roster.Provider{{Name: "mimecast", Kind: roster.Gateway}, {Name: "microsoft", Kind: roster.Mailbox}},
			Routes:    []roster.PathRoute{{Crosses: crosses}},
		}}
	}
	services := []api.Service{service("a-in", "a.test", 0, 1), service("a-own", "a.test", 1), service("b-in", "b.test", 0, 1)}

	// A silence has the names of its services as its ID.
	silence := func(beginsIn time.Duration, names string) api.Remark {
		from := now.Add(beginsIn)
		return api.Remark{ID: names, Kind: api.Silence, Services: strings.Fields(names), From: from, Until: from.Add(time.Hour)}
	}
	type silences = []api.Remark

	for _, c := range []struct {
		names           string
		silences        silences
		wantID, wantErr string
	}{
		{"A.test", silences{silence(0, "b-in"), silence(0, "a-in a-own")}, "a-in a-own", ""},
		{"A-in", silences{silence(0, "a-in")}, "a-in", ""},
		{"Mimecast", silences{silence(0, "a-own"), silence(0, "a-in b-in")}, "a-in b-in", ""},
		{"microsoft", silences{silence(0, "a-in a-own b-in")}, "a-in a-own b-in", ""},
		{"a.test b.test", silences{silence(0, "a-in a-own b-in")}, "a-in a-own b-in", ""},
		{"all", silences{silence(0, "b-in")}, "b-in", ""},
		{"a.test", silences{silence(time.Hour, "a-in"), silence(0, "a-own")}, "a-own", ""},
		{"forged.id", silences{silence(0, "forged.id")}, "forged.id", ""},
		{"some-id", nil, "some-id", ""},
		{"a.test", silences{silence(0, "b-in")}, "", "a.test has no silence"},
		{"a.test", silences{silence(time.Hour, "a-in")}, "", "has begun yet"},
		{"a.test", silences{silence(0, "a-in"), silence(0, "a-own")}, "", "has several"},
		{"a.test", silences{silence(0, "a-in b-in")}, "", "covers other mail too"},
		{"all", nil, "", "the monitor has no silence"},
		{"c.test", nil, "", `no domain, service or provider "c.test"`},
		{"a.test c.test", silences{silence(0, "a-in")}, "", `no domain, service or provider "c.test"`},
	} {
		status := api.Status{Now: now, Services: services, Silences: c.silences}
		id, err := findSilence(io.Discard, status, strings.Fields(c.names))
		if id != c.wantID || (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("resume %s ends %q with the error %v, want %q and %q", c.names, id, err, c.wantID, c.wantErr)
		}
	}
}

func TestResumeSaysWhatItHasEnded(t *testing.T) {
	now := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	status := api.Status{Now: now, Zone: "UTC", Silences: []api.Remark{
		{ID: "active", Kind: api.Silence, From: now, Until: now.Add(time.Hour)},
		{ID: "planned", Kind: api.Maintenance, From: now.Add(time.Hour), Until: now.Add(2 * time.Hour)},
	}}
	for id, want := range map[string]string{
		"active":   "Ended the silence of all domains from Mon 2027-01-04 09:00 UTC (today) until Mon 2027-01-04 10:00 UTC (today).",
		"planned":  "Cancelled the maintenance of all domains from Mon 2027-01-04 10:00 UTC (today)",
		"unlisted": "Ended unlisted.",
	} {
		if got := describeEnd(status, api.Remark{Kind: api.End, Of: id}); !strings.HasPrefix(got, want) {
			t.Errorf("resume %s says %q, want %q", id, got, want)
		}
	}
}
