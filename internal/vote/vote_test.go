package vote

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestCombine(t *testing.T) {
	u, d, a, x := Vote{Opinion: Up}, Vote{Opinion: Down, Reason: Unreachable, Stage: probes.StageConnect, Weight: 6}, Vote{Opinion: Abstain}, Vote{}
	auth := Vote{Opinion: Down, Stage: probes.StageAuth, Reason: Refused, Weight: 9}
	for _, c := range []struct {
		how   roster.Combine
		votes []Vote
		want  Opinion
	}{
		{roster.Any, nil, Unsettled},
		{"", []Vote{u, u}, Up},
		{roster.Any, []Vote{u, d, a}, Down},
		{roster.Any, []Vote{u, a, x}, Abstain},
		{roster.Any, []Vote{u, x}, Unsettled},
		{roster.All, []Vote{u, d}, Up},
		{roster.All, []Vote{d, d}, Down},
		{roster.All, []Vote{d, a}, Abstain},
		{roster.All, []Vote{d, x}, Unsettled},
		{roster.All, []Vote{d, {Reason: Starting}}, Unsettled},
		{roster.All, []Vote{d, {Reason: Refused, Stage: probes.StageAuth}}, Unsettled},
		{roster.All, []Vote{d, {Reason: NoData}}, Down},
		{roster.All, []Vote{u, {Reason: NoData}}, Up},
		{roster.All, []Vote{{Reason: NoData}}, Unsettled},
		{roster.All, []Vote{auth, auth}, Down},
	} {
		if v := CombineRoutes(c.how, c.votes); v.Opinion != c.want {
			t.Errorf("%s of %v: %v, want %v", c.how, c.votes, v.Opinion, c.want)
		}
	}
	for _, how := range []roster.Combine{roster.Any, roster.All} {
		if v := CombineRoutes(how, []Vote{auth, d}); v.Stage != probes.StageConnect {
			t.Errorf("%s: an auth vote spoke for a connect vote: %+v", how, v)
		}
	}
	rapid.Check(t, func(t *rapid.T) { // order does not matter
		votes := rapid.SliceOf(rapid.SampledFrom([]Vote{u, d, a, x, auth})).Draw(t, "votes")
		how := rapid.SampledFrom([]roster.Combine{roster.Any, roster.All}).Draw(t, "how")
		if p := CombineRoutes(how, rapid.Permutation(votes).Draw(t, "order")); !reflect.DeepEqual(p, CombineRoutes(how, votes)) {
			t.Fatalf("%v and %v", p, CombineRoutes(how, votes))
		}
	})
}
