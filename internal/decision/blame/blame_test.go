package blame

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/roster"
)

// setup is a domain with its routes. The providers are O and S (outside), D (the DNS), G (the gateway), T (the
// tenant), M (the monitor's hosts) and P (the test mailbox's settings).
type setup struct {
	providers string
	routes    []string // the providers that each crosses, from the sender on
}

func newSetup(outside, gateway string, hasBypass bool) setup {
	s := setup{providers: outside + "D" + gateway + "T", routes: []string{"T"}}
	for _, o := range outside {
		s.routes = append(s.routes, string(o)+"D"+gateway+"T", "T"+gateway+"D"+string(o))
	}
	if hasBypass {
		s.routes = append(s.routes, "OT")
	}
	return s
}

var setups = []setup{
	newSetup("OS", "G", true), newSetup("OS", "G", false), newSetup("OS", "", false),
	newSetup("O", "G", true), newSetup("O", "G", false), newSetup("O", "", false),
}

func (s setup) path() *roster.Path {
	kinds := map[rune]roster.ProviderKind{
		'O': roster.Outside,
		'S': roster.Outside,
		'M': roster.Monitor,
		'P': roster.Settings,
		'D': roster.DNS,
		'G': roster.Gateway,
		'T': roster.Mailbox,
	}
	p := &roster.Path{}
	for _, name := range s.providers {
		p.Providers = append(p.Providers, roster.Provider{Kind: kinds[name], Name: string(name)})
	}
	return p
}

func (s setup) names(set roster.ProviderSet) (names string) {
	for _, p := range s.path().List(set) {
		names += p.Name
	}
	return names
}

// fault is a provider that does something wrong to some of its mail.
type fault struct {
	provider byte
	does     string // holds, refuses, refuses X, is listed at X, is down, cannot be read; the DNS: loses the MX, expires
	mail     string // inbound or outbound, as the domain sees it; "": all
}

func (f fault) String() string {
	return strings.TrimSpace(fmt.Sprintf("%c %s %s", f.provider, f.does, f.mail))
}

func (s setup) faults() []fault {
	all := []fault{{'D', "loses the MX", "inbound"}, {'D', "expires", ""}}
	for _, provider := range []byte(strings.Replace(s.providers, "D", "", 1)) {
		for _, mail := range []string{"", "inbound", "outbound"} {
			all = append(all, fault{provider, "holds", mail}, fault{provider, "refuses", mail})
		}
		for _, next := range s.nextHops(provider) {
			all = append(all, fault{provider, "is listed at " + string(next), ""},
				fault{next, "refuses " + string(provider), ""})
		}
		all = append(all, fault{provider, "is down", ""})
		if provider != 'G' {
			all = append(all, fault{provider, "cannot be read", ""})
		}
	}
	return all
}

// nextHops returns the providers to which a provider hands mail.
func (s setup) nextHops(provider byte) (next []byte) {
	for _, route := range s.routes {
		_, rest, _ := strings.Cut(strings.Replace(route, "D", "", 1), string(provider))
		if rest != "" && !slices.Contains(next, rest[0]) {
			next = append(next, rest[0])
		}
	}
	return next
}

// send follows one mail along a route, hop by hop. It does not use the parts into which Name divides a provider.
func (s setup) send(route string, faults []fault) (f Flow) {
	for _, provider := range route {
		f.Crosses = append(f.Crosses, strings.IndexRune(s.providers, provider))
	}
	direction := "inbound"
	if route == "T" {
		direction = "internal"
	} else if route[0] == 'T' {
		direction = "outbound"
	}
	does := func(hop int, what ...string) bool {
		return slices.ContainsFunc(faults, func(x fault) bool {
			return x.provider == route[hop] && slices.Contains(what, x.does) && (x.mail == "" || x.mail == direction)
		})
	}

	switch {
	case does(0, "is down", "refuses"):
		f.Symptom = Unsubmitted
		return f
	case does(len(route)-1, "is down", "cannot be read"):
		f.Symptom = Unreadable
		return f
	}
	previous := 0
	for hop := range route {
		if hop > 0 && route[hop-1] != 'D' {
			previous = hop - 1
		}
		switch {
		case does(hop, "refuses", "refuses "+string(route[previous])), does(previous, "is listed at "+string(route[hop])):
			f.Symptom = Refused
			f.Refusers = 1 << f.Crosses[hop]
			return f
		case does(hop, "holds", "is down", "loses the MX", "expires"):
			f.Symptom = Absent
			return f
		}
	}
	f.Symptom = Works
	return f
}

var onset = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)

// observe returns what a region sees of some faults, once all routes have been tried.
func (s setup) observe(faults ...fault) (flows []Flow, mx MX) {
	for _, route := range s.routes {
		f := s.send(route, faults)
		if f.At = onset; f.Symptom == Works {
			f.At = onset.Add(time.Minute)
		}
		flows = append(flows, f)
	}
	if slices.ContainsFunc(faults, func(f fault) bool { return f.provider == 'D' }) {
		return flows, Broken
	}
	return flows, Sound
}

// named returns all providers that are named for any flow.
func (s setup) named(flows []Flow, mx MX) string {
	var all roster.ProviderSet
	for _, suspects := range Name(s.path(), flows, mx) {
		all |= suspects
	}
	return s.names(all)
}

// One provider has one fault. It must be among the suspects of each route that fails, and of no other. That holds even
// if some routes have no result, or only one from before the fault.
func TestTheCulpritIsNamedAndNobodyElseAlone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.SampledFrom(setups).Draw(t, "setup")
		culprit := rapid.SampledFrom(s.faults()).Draw(t, "fault")
		flows, mx := s.observe(culprit)
		for i := range flows {
			switch rapid.SampledFrom([]string{"current", "current", "early", "unknown"}).Draw(t, s.routes[i]) {
			case "early":
				flows[i] = Flow{Crosses: flows[i].Crosses, Symptom: Works, At: onset.Add(-time.Second)}
			case "unknown":
				flows[i].Symptom = Unknown
			}
		}
		if rapid.Bool().Draw(t, "the lookup is outstanding") {
			mx = Doubtful
		}

		for i, suspects := range Name(s.path(), flows, mx) {
			names := s.names(suspects)
			if fails := flows[i].Symptom > Works; fails != strings.Contains(names, string(culprit.provider)) {
				t.Errorf("fault %q: route %s (symptom %d) has the suspects %q; want the culprit among them: %t",
					culprit, s.routes[i], flows[i].Symptom, names, fails)
			}
		}
	})
}

// Naming every provider would always name the culprit. So a provider may be named only if a fault of its own would look
// the same.
func TestAsFewAreNamedAsTheRoutesAllow(t *testing.T) {
	for _, s := range setups {
		t.Run(strings.Join(s.routes, ","), func(t *testing.T) {
			for _, f := range s.faults() {
				seen := fmt.Sprint(s.observe(f))
				var alike []byte
				for _, other := range s.faults() {
					if fmt.Sprint(s.observe(other)) == seen {
						alike = append(alike, other.provider)
					}
				}

				flows, mx := s.observe(f)
				isRefused := slices.ContainsFunc(flows, func(f Flow) bool { return f.Symptom == Refused })
				for _, provider := range []byte(s.named(flows, mx)) {
					// A refuser may be right, and a provider may fail in both directions without its core.
					mayNameMore := isRefused || f.mail == "" && len(s.routes) < 6
					if !mayNameMore && !slices.Contains(alike, provider) {
						t.Errorf("fault %q names %c, want only providers whose faults look the same: %s", f, provider, alike)
					}
				}
			}
		})
	}
}

// observeEachProvider returns all that can be seen while one provider is broken, in up to three ways at once.
func (s setup) observeEachProvider() map[string]bool {
	seen := map[string]bool{}
	for _, provider := range []byte(s.providers) {
		faults := slices.DeleteFunc(s.faults(), func(f fault) bool { return f.provider != provider })
		for i, a := range faults {
			for j, b := range faults[:i+1] {
				for _, c := range faults[:j+1] {
					seen[fmt.Sprint(s.observe(a, b, c))] = true
				}
			}
		}
	}
	return seen
}

// When two providers fail at once, one of them is named, unless the pair looks like the fault of a single provider.
// docs/design/blame.md must list each such pair.
func TestOneOfTwoCulpritsIsNamed(t *testing.T) {
	design, err := os.ReadFile("../../../docs/design/blame.md")
	if err != nil {
		t.Fatal(err)
	}

	missed := map[string]bool{}
	for _, s := range setups {
		t.Run(strings.Join(s.routes, ","), func(t *testing.T) {
			faults := s.faults()
			ofOneProvider := s.observeEachProvider()
			for i, a := range faults {
				for _, b := range faults[:i] {
					flows, mx := s.observe(a, b)
					named := s.named(flows, mx)
					if strings.ContainsAny(named, string([]byte{a.provider, b.provider})) {
						continue
					}

					both := s.names(1<<strings.IndexByte(s.providers, a.provider) | 1<<strings.IndexByte(s.providers, b.provider))
					missed[fmt.Sprintf("| %c and %c | %s |", both[0], both[1], strings.Join(strings.Split(named, ""), " or "))] = true
					if !ofOneProvider[fmt.Sprint(flows, mx)] {
						t.Errorf("faults %q and %q name %q, want one of the culprits, since no single provider's "+
							"faults look the same", b, a, named)
					}
				}
			}
		})
	}

	for _, row := range slices.Sorted(maps.Keys(missed)) {
		if !strings.Contains(string(design), row) {
			t.Errorf("docs/design/blame.md lacks the row %q, want it among the pairs that look like one fault", row)
		}
	}
}

// The gateway's queue shows at once who holds the mail. After it come the domain's other providers, and then our own.
func TestCallFirst(t *testing.T) {
	for suspects, want := range map[string]string{
		"OMDGT": "G", "OMDT": "T", "OMD": "D", "OSM": "O", "PM": "M", "P": "P", "": "",
	} {
		got, ok := CallFirst(setup{providers: suspects}.path().Providers)
		if got.Name != want || ok != (want != "") {
			t.Errorf("first to call of %q = %q, %t, want %q", suspects, got.Name, ok, want)
		}
	}
}

func BenchmarkName(b *testing.B) {
	s := setups[0]
	path := s.path()
	flows, mx := s.observe(fault{'G', "holds", ""})
	for b.Loop() {
		Name(path, flows, mx)
	}
}
