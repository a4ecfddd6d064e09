package coordinator

import (
	"fmt"
	"slices"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

func TestGaugeNamesTheSuspect(t *testing.T) {
	providers := []roster.Provider{{Kind: roster.Gateway, Name: "acme"}, {Kind: roster.Mailbox, Name: "box"}}
	var got []string
	set := func(name string, value float64, labels ...string) {
		if name == "mailquorum_service_suspect" {
			got = append(got, fmt.Sprint(labels, value))
		}
	}

	collectState(set, api.Service{Name: "in", Path: &roster.Path{Providers: providers}, Suspects: providers[:1]})
	collectState(set, api.Service{Name: "single-route"})
	if want := []string{"[acme gateway] 1"}; !slices.Equal(got, want) {
		t.Errorf("labels and values of mailquorum_service_suspect = %q, want %q", got, want)
	}
}
