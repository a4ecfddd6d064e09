package attribution

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

var twoDirections = &roster.Roster{Services: []roster.Service{
	newService("inbound", ses, dns, gateway, mailboxes),
	newService("outbound", mailboxes, gateway, regions),
}}

func minute(n int) time.Time { return noon.Add(time.Duration(n) * time.Minute) }

// newIncident returns an outage as the regions saw it: both directions were down for an hour, at the gateway or at the
// mailboxes. Half an hour later, a person names a provider.
func newIncident(named roster.Provider) api.Incident {
	in := api.Incident{
		Services: []string{"inbound", "outbound"},
		Onset:    noon,
		Suspects: []roster.Provider{gateway, mailboxes},
	}
	for _, service := range in.Services {
		in.Suspicions = append(in.Suspicions, api.Suspicion{
			Service:  service,
			From:     noon,
			To:       minute(60),
			Suspects: in.Suspects,
		})
	}
	in.Decision = &api.Remark{
		Provider:     named.Name,
		ProviderKind: named.Kind,
		Author:       "jane",
		Made:         minute(90),
		Text:         "case 4711",
	}
	return in
}

func TestApply(t *testing.T) {
	const unclear = "mimecast or microsoft"

	for name, test := range map[string]struct {
		named             roster.Provider
		inbound, outbound []roster.Provider // the suspects, unless they are the usual ones
		want              string
	}{
		"a person decides":        {named: gateway, want: "mimecast by a person; mimecast by a person"},
		"a decision is withdrawn": {want: unclear + "; " + unclear},
		"a stranger is named": {
			named: roster.Provider{Kind: roster.Gateway, Name: "proofpoint"},
			want:  unclear + "; " + unclear,
		},
		"the regions had named it alone": {
			named:    gateway,
			outbound: []roster.Provider{gateway},
			want:     "mimecast by a person; mimecast",
		},
		"the regions knew a part to be another's": {
			named:    gateway,
			outbound: []roster.Provider{mailboxes},
			want:     "mimecast by a person; microsoft",
		},
		"a person contradicts the regions": {
			named: gateway, inbound: []roster.Provider{mailboxes}, outbound: []roster.Provider{mailboxes},
			want: "mimecast by a person; mimecast by a person",
		},
		"the relay": {named: ses, inbound: []roster.Provider{ses, gateway}, want: "ses by a person, excused; " + unclear},
		"the DNS":   {named: dns, inbound: []roster.Provider{dns, gateway}, want: "example.com by a person; " + unclear},
		"the monitor": {
			named:    regions,
			outbound: []roster.Provider{regions, gateway},
			want:     unclear + "; regions by a person, excused",
		},
	} {
		t.Run(name, func(t *testing.T) {
			build := func() api.Incident {
				in := newIncident(test.named)
				for i, suspects := range [][]roster.Provider{test.inbound, test.outbound} {
					if suspects != nil {
						in.Suspicions[i].Suspects = suspects
					}
				}
				return in
			}

			stored := build()
			if got := describeDowntime(Apply(stored, twoDirections)); got != test.want {
				t.Errorf("suspects of the inbound and the outbound downtime:\n got %q\nwant %q", got, test.want)
			}
			if diff := cmp.Diff(build(), stored); diff != "" {
				t.Errorf("the stored incident after Apply, which must not change it (-want +got):\n%s", diff)
			}
		})
	}
}

func describeDowntime(in api.Incident) string {
	var lines []string
	for _, d := range in.Suspicions {
		var suspects []string
		for _, p := range d.Suspects {
			suspects = append(suspects, p.Name)
		}

		line := strings.Join(suspects, " or ")
		if d.IsDecided {
			line += " by a person"
		}
		if d.IsExcused() {
			line += ", excused"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func TestAnAttributionSaysWhoDecided(t *testing.T) {
	delay := newIncident(gateway)
	delay.Suspicions = nil

	for name, in := range map[string]api.Incident{"an outage": newIncident(gateway), "a delay without downtime": delay} {
		t.Run(name, func(t *testing.T) {
			in = Apply(in, twoDirections)

			want := &api.Attribution{
				Provider: gateway,
				Services: in.Services,
				Author:   "jane",
				At:       minute(90),
				Reason:   "case 4711",
			}
			if diff := cmp.Diff(want, in.Attribution); diff != "" {
				t.Errorf("attribution after a person has named the gateway (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff([]roster.Provider{gateway}, in.Suspects); diff != "" {
				t.Errorf("suspects after a person has named the gateway (-want +got):\n%s", diff)
			}
		})
	}
}

func TestADecisionDoesNotDirectALaterOutage(t *testing.T) {
	in := newIncident(mailboxes)
	in.Suspects = []roster.Provider{gateway}
	in.Suspicions = append(in.Suspicions, api.Suspicion{
		Service:  "inbound",
		From:     minute(100),
		Suspects: []roster.Provider{gateway, mailboxes},
	})

	in = Apply(in, twoDirections)
	if !in.Suspicions[0].IsDecided {
		t.Errorf("downtime from before the decision = %+v, want IsDecided", in.Suspicions[0])
	}
	if in.Suspicions[2].IsDecided {
		t.Errorf("downtime that began after the decision = %+v, want IsDecided false", in.Suspicions[2])
	}
	if diff := cmp.Diff([]roster.Provider{gateway}, in.Suspects); diff != "" {
		t.Errorf("suspects of an incident that failed again after the decision (-want +got):\n%s", diff)
	}
	const want = "only a part of the downtime"
	if got := wording.Attribution(*in.Attribution, false); !strings.Contains(got, want) {
		t.Errorf("text of a decision that a later outage follows = %q, want it to contain %q", got, want)
	}
}

func TestADecisionAgainstTheEvidenceSaysSo(t *testing.T) {
	in := newIncident(mailboxes)
	for i := range in.Suspicions {
		in.Suspicions[i].Suspects = []roster.Provider{gateway}
	}

	got := wording.Attribution(*Apply(in, twoDirections).Attribution, false)
	if want := "The measurements point to Mimecast instead."; !strings.HasSuffix(got, want) {
		t.Errorf("text of a decision against the evidence = %q, want it to end with %q", got, want)
	}
}

func TestEachSuspectIsACandidate(t *testing.T) {
	in := newIncident(roster.Provider{})
	in.Suspicions[0].Suspects = []roster.Provider{ses, dns}
	in.Suspicions[1].Suspects = []roster.Provider{regions}
	in.Suspects = []roster.Provider{regions}

	want := "[Amazon SES the monitor's own hosts the DNS of example.com Mimecast Microsoft]"
	if got := fmt.Sprint(ListCandidates(in, twoDirections)); got != want {
		t.Errorf("providers that a person may name:\n got %s\nwant %s", got, want)
	}
}
