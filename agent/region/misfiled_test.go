package region

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Our scans never looked into that folder, so they say nothing about when the mail came.
func TestMisfiledMailHasTheServersDate(t *testing.T) {
	for name, c := range map[string]struct {
		isMisfiled  bool
		dated       int
		want        probes.Outcome
		wantLatency time.Duration
	}{
		"in another folder":       {true, 3, probes.Delivered, 3 * time.Second},
		"late, in another folder": {true, 350, probes.Late, 350 * time.Second},
		"in the inbox":            {false, 3, probes.Late, 400 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			f, fl := accepted()
			f.resolveOverdue(at(400), at(400), time.Time{}, box)
			mail := seen(at(500), 1, false)
			mail.IsMisfiled, mail.Internal = c.isMisfiled, at(c.dated)

			f.recordSighting(fl, mail)
			if want(t, fl, c.want); fl.Latency != c.wantLatency {
				t.Errorf("latency %v, want %v", fl.Latency, c.wantLatency)
			}
		})
	}
}

func TestHowLongMailCountsAsMisfiled(t *testing.T) {
	for name, c := range map[string]struct {
		misfiled []int // minutes
		usual    int
		want     bool
	}{
		"never":                            {nil, 10, false},
		"once, a little while ago":         {[]int{0}, 29, true},
		"once, half an hour ago":           {[]int{0}, 30, false},
		"all mail, until half an hour ago": {[]int{0, 5, 10}, 40, false},
		"now and then":                     {[]int{0, 60}, 299, true},
		"now and then, until hours ago":    {[]int{0, 60}, 300, false},
		"days apart, and half an hour ago": {[]int{0, 3000}, 3030, false},
	} {
		t.Run(name, func(t *testing.T) {
			var m misfiling
			timing := roster.Timing{}.WithDefaults()
			for _, minute := range c.misfiled {
				m.recordArrival(probes.Canary{Sent: at(60 * minute), IsMisfiled: true, Folder: "News"}, timing)
			}
			m.recordArrival(probes.Canary{Sent: at(60 * c.usual)}, timing)
			if got := m.trouble.Reason == "News"; got != c.want {
				t.Errorf("has trouble = %t, want %t", got, c.want)
			}
		})
	}
}
