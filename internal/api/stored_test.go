package api

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Release 0.6.0 has written this, apart from the line breaks.
var storedIncident = strings.ReplaceAll(`{"id":"delivery/acme/1","subject":"","epoch":0,
"alert":{"cluster":"","subject":"","epoch":0},"key":"","state":"","level":"","services":null,"provider":"",
"onset":"0001-01-01T00:00:00Z","opened":"0001-01-01T00:00:00Z",
"answered":"2026-05-16T11:05:00Z","answered_by":"ann","acknowledged":"2026-05-16T12:15:00Z","vote_table":"",
"timeline":[{"at":"2026-05-16T11:05:00Z","what":"answered"},{"at":"2026-05-16T12:15:00Z","what":"acknowledged"}],
"confirmation":{"id":"x","made":"2026-05-16T12:15:00Z","kind":"acknowledged","author":"bob"},
"mail":{"sent":3,"on_time":0,"delayed":0,"failed":0,"awaited":3,"missing":0,"lost":0,"unknown":0,"set_aside":0}}`, "\n", "")

func TestAStoredIncidentKeepsBothAcknowledgements(t *testing.T) {
	byPager, byProvider := time.Date(2026, 5, 16, 11, 5, 0, 0, time.UTC), time.Date(2026, 5, 16, 12, 15, 0, 0, time.UTC)
	want := Incident{
		ID:                "delivery/acme/1",
		Acknowledged:      byPager,
		AcknowledgedBy:    "ann",
		ProviderConfirmed: byProvider,
		Timeline:          []Event{{At: byPager, What: Acknowledged}, {At: byProvider, What: ProviderConfirmed}},
		Confirmation:      &Remark{ID: "x", Made: byProvider, Kind: ProviderConfirmed, Author: "bob"},
		Tally:             Tally{Mail: Mail{Sent: 3, Awaited: 3}},
	}

	var indented bytes.Buffer // as a coordinator of that release answers
	if err := json.Indent(&indented, []byte(storedIncident), "", "  "); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{storedIncident, indented.String()} {
		var got Incident
		if err := UnmarshalStored([]byte(text), &got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("the incident of 0.6.0 (-want +got):\n%s", diff)
		}
	}

	if text, _ := MarshalStored(want); string(text) != storedIncident {
		t.Errorf("MarshalStored = %s\nwant %s", text, storedIncident)
	}
	published, _ := json.Marshal(want)
	for _, word := range []string{`"answered`, `"acknowledged`, `"awaited`} {
		if strings.Contains(string(published), word) {
			t.Errorf("the API still says %s: %s", word, published)
		}
	}
}

// People choose the texts of remarks, and the names of regions and routes.
func FuzzStoringChangesNoTextOrName(f *testing.F) {
	for _, text := range []string{storedIncident, `"kind":"answered"`, `\"kind":"provider_confirmed"`, "answered", "awaited", "pending"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		in := Incident{AcknowledgedBy: text, Timeline: []Event{{Text: text}}, Tally: Tally{MailByRegion: map[string]Mail{text: {}}}}
		published, _ := json.Marshal(in)
		stored, _ := MarshalStored(in)
		quoted, _ := json.Marshal(text)
		if !bytes.Equal(WithNewNames(stored), published) || bytes.Count(stored, quoted) < 3 {
			t.Errorf("%s is stored as %s", published, stored)
		}
	})
}
