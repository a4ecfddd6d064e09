package api

import (
	"slices"
	"testing"

	"mailquorum/internal/decision/vote"
)

// incidentSeenBy returns a closed outage in which each region has tested a domain of its own name.
func incidentSeenBy(voters []string, mail map[string]Mail) Incident {
	in := Incident{Subject: "delivery/acme", State: IncidentClosed}
	in.MailByRegion, in.MailByService, in.Backlogs = mail, map[string]Mail{}, map[string]Backlog{}
	for _, region := range voters {
		in.Votes.Ballots = append(in.Votes.Ballots, vote.Row{Region: region})
	}
	for region, m := range mail {
		service := region + "-inbound"
		in.Services = append(in.Services, service)
		in.Mail = in.Mail.Plus(m)
		in.MailByService[service] = m
		in.Backlogs[service] = Backlog{Accepted: m.NotArrived() + m.Lost, Lost: m.Lost}
	}
	return in
}

func TestOnlyWhatAQuorumSawIsConfirmed(t *testing.T) {
	three := []string{"a", "b", "c"}
	refused, missing, lost := Mail{Sent: 5, Failed: 5}, Mail{Sent: 5, Missing: 5}, Mail{Sent: 5, Lost: 5}

	for name, c := range map[string]struct {
		voters                []string
		mail                  map[string]Mail
		isRefused, hasBacklog bool
	}{
		"one region is refused":              {three, map[string]Mail{"a": refused}, false, false},
		"two are":                            {three, map[string]Mail{"a": refused, "b": refused}, true, false},
		"two of five are":                    {append(three, "d", "e"), map[string]Mail{"a": refused, "b": refused}, false, false},
		"the second has no vote yet":         {three, map[string]Mail{"a": refused, "new": refused}, false, false},
		"one is refused, and one misses":     {three, map[string]Mail{"a": refused, "b": missing}, false, false},
		"one misses, and one has lost":       {three, map[string]Mail{"a": missing, "b": lost}, false, true},
		"one is refused beside two who miss": {three, map[string]Mail{"a": refused, "b": missing, "c": missing}, false, true},
		"a single host":                      {three[:1], map[string]Mail{"a": refused.Plus(missing)}, true, true},
	} {
		in := incidentSeenBy(c.voters, c.mail)
		before := in.MailByService["a-inbound"]
		got := in.Confirmed()
		if got.Mail.Failed > 0 != c.isRefused || got.HasBacklog() != c.hasBacklog {
			t.Errorf("%s: %+v, want refusals = %t, and a backlog = %t", name, got.Tally, c.isRefused, c.hasBacklog)
		}
		if m := got.Mail; m.Failed+m.NotArrived()+m.Lost+m.Unknown != m.Sent || in.MailByService["a-inbound"] != before {
			t.Errorf("%s: the count %+v does not add up, or the incident's own has changed", name, m)
		}
	}
}

func TestRegionsAreCountedOverAllDomains(t *testing.T) {
	missing := Mail{Sent: 5, Missing: 5}
	in := incidentSeenBy([]string{"a", "b", "c"}, map[string]Mail{"a": missing, "b": missing})
	if own := in.Confirmed().Backlogs["a-inbound"]; own.IsOver() {
		t.Errorf("a domain that only one region has tested has no backlog: %+v", own)
	}

	in = incidentSeenBy([]string{"a", "b", "c"}, map[string]Mail{"b": missing})
	if got := in.MinorityMissingMail(); !slices.Equal(got, []string{"b"}) {
		t.Errorf("the regions that miss mail are %q, want b", got)
	}
}
