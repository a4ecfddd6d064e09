package check

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestHopsHaveTheOwnersThatReportsGiveThem(t *testing.T) {
	path := &roster.Path{
		Direction: roster.Inbound,
		Providers: []roster.Provider{
			{Kind: roster.Outside, Name: "free.test"}, {Kind: roster.Gateway, Name: "acme.test"}, {Kind: roster.Mailbox, Name: "paid.test"},
		},
		Hosts:  [][]string{{"shared.test"}, {"acme.test"}, {"shared.test"}},
		Routes: []roster.PathRoute{{Name: "in", Crosses: []int{0, 1, 2}}},
	}
	through := func(gateway string) Result {
		r := Result{Hops: []probes.Hop{{By: "out.shared.test"}, {By: gateway}, {By: "mx.shared.test"}}}
		r.Route = "in"
		r.comparePath([]*roster.Path{path})
		return r
	}

	r := through("mx.acme.test")
	want := map[string]string{"out.shared.test": "free.test", "mx.acme.test": "acme.test", "mx.shared.test": "paid.test"}
	if diff := cmp.Diff(want, r.Providers); diff != "" || r.Warning != "" {
		t.Errorf("%q; -want +got:\n%s", r.Warning, diff)
	}

	path.Hosts = [][]string{{"out.shared.test"}, {"acme.test"}, {"mx.shared.test"}}
	if r = through("mx.other.test"); r.Providers["mx.other.test"] != "probably acme.test" || r.Warning == "" {
		t.Errorf("a server of unknown name: %v, %q", r.Providers, r.Warning)
	}
}
