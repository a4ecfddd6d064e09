//go:build !race

package scenario

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
)

var recovering = flag.Int("domains", 15, "how many domains recover in TestDomainsRecoverOverAnHour; make turns has 100")

func TestDomainsRecoverOverAnHour(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make stories runs it")
	}

	for name, fault := range map[string]string{"held": "from hold", "refused": "-to bounce 554 5.7.1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := *recovering
			text := fmt.Sprintf("regions eu@aws us@gcp ap@azure\ndomains %d\nworked\nage 1h\nuntil 10:40\nexpect 1 alerts\n", n)
			for i := range n {
				lasts := 20*time.Minute + time.Hour/time.Duration(n)*time.Duration(i*37%n) // not in the order of their turns
				text += fmt.Sprintf("09:00-+%v all:~d%02d.*%s\n", lasts, i, fault)
			}
			s, err := Parse(name, text)
			if err != nil {
				t.Fatal(err)
			}

			r := s.Vary(*firstSeed).Run()
			updates := 0
			for _, said := range r.Said {
				isSilent := said.Early || slices.Contains(timelineOnly, said.Kind)
				if said.Subject.Kind() == api.SubjectDelivery && !isSilent && !said.IsAlert {
					updates++
				}
			}
			t.Log(updates, "updates")
			if err := r.Err(); err != nil || updates == 0 || updates > 5 {
				t.Errorf("%d updates, want one to five: %v\n%s", updates, err, r)
			}
		})
	}
}

var timelineOnly = []incident.TransitionKind{
	incident.TransitionImpact, incident.TransitionRecovering, incident.TransitionReopened,
}
