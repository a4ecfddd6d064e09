package blame

import (
	"strings"
	"testing"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestFindOwners(t *testing.T) {
	// The outside account and the domain's mailboxes are both at Google, so the same names belong to two providers.
	path := setup{providers: "ODGT"}.path()
	path.Hosts = [][]string{{"google.com"}, nil, {"mimecast.com"}, {"google.com"}}
	path.Routes = []roster.PathRoute{{Name: "in", Crosses: []int{0, 1, 2, 3}}}

	for _, test := range []struct {
		name, hosts string
		want        string // a letter for each hop's owner, small for a guess; "-" for nobody
	}{
		{"mail never goes back", "smtp.google.com relay.mimecast.com mx.google.com", "OGT"},
		{"a stranger beside a known gateway", "smtp.google.com sign.example relay.mimecast.com mx.google.com", "O-GT"},
		{"an inner server", "localhost smtp.google.com relay.mimecast.com mx.google.com slot01", "-OGT-"},
		{"no sender is known", "a.example relay.mimecast.com", "-G"},
		{"no hops", "", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			if got := spellOwners(path, test.hosts); got != test.want {
				t.Errorf("owners of the hops %q = %q, want %q", test.hosts, got, test.want)
			}
		})
	}

	path.Hosts[3] = []string{"outlook.com"}
	if got := spellOwners(path, "smtp.google.com filter.example localhost a.outlook.com"); got != "Og-T" {
		t.Errorf("owners with a gateway under an unknown name = %q, want \"Og-T\" (g is a guess, - is nobody)", got)
	}
	if got := FindOwners(path, "other", []probes.Hop{{By: "smtp.google.com"}}); got != nil {
		t.Errorf("owners on an unknown route = %v, want nil", got)
	}
}

func spellOwners(path *roster.Path, hosts string) (letters string) {
	var hops []probes.Hop
	for _, host := range strings.Fields(hosts) {
		hops = append(hops, probes.Hop{By: host})
	}

	for _, o := range FindOwners(path, "in", hops) {
		switch {
		case o.Provider == Nobody:
			letters += "-"
		case o.IsGuess:
			letters += strings.ToLower(path.Providers[o.Provider].Name)
		default:
			letters += path.Providers[o.Provider].Name
		}
	}
	return letters
}
