package wording

import (
	"strings"
	"testing"

	"mailquorum/internal/api"
)

func TestAHostThatHearsNobodySuspectsItself(t *testing.T) {
	st := api.Status{Node: "eu", Nodes: []api.Node{{Name: "eu", Fresh: true}, {Name: "us"}, {Name: "ap"}}}
	if got := MonitorProblem(st); !strings.Contains(got, "eu, hears none of the others") {
		t.Errorf("cut off: %q", got)
	}

	st.Nodes[1].Fresh = true
	if got := MonitorProblem(st); !strings.Contains(got, "on the host ap") {
		t.Errorf("one host is silent: %q", got)
	}
}
