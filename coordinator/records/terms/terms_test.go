package terms

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"mailquorum/internal/api"
)

func TestAWeeklyWindowCountsOnlyWhileItsTermsAreInForce(t *testing.T) {
	weekly, err := api.ParseWeekly("Sat 22:00", "02:00", time.UTC)
	if err != nil {
		t.Fatal(err)
	}
	windows := []Window{{Services: []string{"in"}, Weekly: weekly}}
	at := func(day, hour int) time.Time { return time.Date(2026, 8, day, hour, 0, 0, 0, time.UTC) }

	// The window is added in its second occurrence of the month, outlasts an edit in the third, and is removed in the
	// fourth.
	log := Log{
		{From: at(1, 0)}, {From: at(8, 23), Windows: windows}, {From: at(16, 0), Windows: windows}, {From: at(23, 1)},
	}
	var saved Log
	text, err := json.Marshal(log)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &saved); err != nil {
		t.Fatalf("decoding the terms %s: %v", text, err)
	}

	var got []string
	for _, span := range saved.ListWindows(at(1, 0), at(31, 0)) {
		got = append(got, span.From.Format("2 15h-")+span.Until.Format("2 15h"))
	}
	if want := []string{"8 23h-9 02h", "15 22h-16 02h", "22 22h-23 01h"}; !slices.Equal(got, want) {
		t.Errorf("days and hours of maintenance in August = %q, want %q", got, want)
	}
}
