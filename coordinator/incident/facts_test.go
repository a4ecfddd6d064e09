package incident

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// A notification may have waited for hours, so it is worded anew, and only while its own incident is open.
func TestDescribeKnowsOnlyOpenAlerts(t *testing.T) {
	for name, c := range map[string]struct {
		drawing  string
		subject  api.Subject
		sequence int
		want     string
	}{
		"the first alert is about all": {"in xxx\nout xxx", "delivery/gate", 0, "Outage: d1.test, inbound and outbound"},
		"a further one is about some":  {"in xxx\nout xxx", "delivery/gate", 1, "Outage: d1.test, outbound"},
		"a closed incident":            {"in xxx..", "delivery/gate", 0, ""},
		"an earlier incident":          {"in xxx..xxx", "delivery/gate", 0, ""},
		"an open ticket":               {"in a x{6}", "regional/gate", 0, "Trouble in some regions: d1.test, inbound"},
		"an earlier ticket":            {"in a x{6}.{6}x{6}", "regional/gate", 0, ""},
		"a ticket without news":        {"in content x{6}d", "content/gate", 0, ""},
		"an unknown kind":              {"in xxx", "unknown/gate", 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, defaults, c.drawing)
			w.playUntil(w.columns - 1)
			id := api.AlertID{Subject: c.subject, Epoch: 1, Sequence: c.sequence}
			text, _, ok := w.machine.Describe(id, []string{nameService("out")}, start)
			if text.Title != c.want || ok != (c.want != "") {
				t.Errorf("Describe of the first incident = %q, %t, want the title %q", text.Title, ok, c.want)
			}
		})
	}
}

func TestAnIncidentGivesTheDomainsThatShortenedNamesHide(t *testing.T) {
	w := newWorld(t, defaults, "in x\nin2 x\nin3 x")
	w.roster.Services[0].Path.Domain = "long.d1.test"
	w.roster.Services[2].Path.Domain = "long.d3.test"
	w.playUntil(0)

	want := map[string]string{"d1.test-inbound": "long.d1.test", "d3.test-inbound": "long.d3.test"}
	if got := w.machine.Current().DomainNames; !maps.Equal(got, want) {
		t.Errorf("DomainNames = %v, want %v", got, want)
	}
}

func TestOnlyANewMXAtTheMailboxProviderBypassesTheGateway(t *testing.T) {
	m := newMachine(defaults.newRoster("in"))
	for _, c := range []struct {
		before, after string
		want          bool
	}{
		{"10 mx.gate.test", "10 mx.box.test", true},
		{"10 mx.gate.test", "5 mx.box.test, 10 mx.gate.test", true},
		{"10 mx.gate.test", "10 mx2.gate.test", false},
		{"10 mx.box.test", "10 mx2.box.test", false},
	} {
		text := describeChange(m.situation, nameService("in"), vote.Change{Kind: vote.ChangedMX, Old: c.before, New: c.after})
		if got := strings.Contains(text, "bypasses"); got != c.want {
			t.Errorf("%q speaks of a bypass: %t, want %t", text, got, c.want)
		}
	}
}

func TestWithoutAGatewayARouteSuspectsTheMailboxProvider(t *testing.T) {
	w := newWorld(t, defaults, "in route x")
	w.roster.Services[0].Path.Routes = []roster.PathRoute{{Name: "from-post", Crosses: []int{0, 2, 4}}}
	w.playUntil(0)
	if got, want := w.machine.Suspects(nameService("in")), []roster.Provider{post, box}; !slices.Equal(got, want) {
		t.Errorf("suspects = %v, want %v", got, want)
	}
}

func TestTheSetupTicketAdvisesOnAGatewayOnlyIfThereIsOne(t *testing.T) {
	w := newWorld(t, defaults, "in setup x\nin2 setup x")
	w.roster.Services[1].Path.Providers[3] = box
	w.playUntil(0)
	if got, want := w.answerAll([]string{"setup.HasGateway"}), "yes, -"; got != want {
		t.Errorf("HasGateway of a domain with a gateway, and of one without = %q, want %q", got, want)
	}
}

// The pager drops an update whose revision it has had before.
func TestEachUpdateHasARevisionOfItsOwn(t *testing.T) {
	for name, drawing := range map[string]string{
		"a loss becomes a stop twice": "in .llllllxxxllxxx",
		"directions join":             "in .x\nout .....x\nint .........xxxx",
		"the suspects change twice":   "in .x\nin suspects .gggbbbmmm",
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, defaults, drawing)
			w.playUntil(w.columns - 1)

			var revisions []string
			for _, n := range w.transitions {
				if n.Kind == TransitionJoined || n.Kind == TransitionNamed {
					revisions = append(revisions, n.Revision)
				}
			}
			if len(revisions) < 2 || len(sortedSet(revisions)) < len(revisions) {
				t.Errorf("revisions of the updates = %q, want several, and all different", revisions)
			}
		})
	}
}
