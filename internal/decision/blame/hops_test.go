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

// Unknown servers between the sender's and the receiver's are taken for the gateway's, which g marks.
func TestWhichServersAreTakenForTheGateways(t *testing.T) {
	path := allProviders.path()
	path.Hosts = [][]string{{"o.test"}, {"s.test"}, nil, {"d.test"}, {"g.test"}, {"t.test"}}

	for name, c := range map[string]struct{ route, hosts, want string }{
		"all between sender and receiver":    {"ODGT", "o.test x.test y.test t.test", "OggT"},
		"the same for outbound mail":         {"TGDS", "t.test x.test s.test", "TgS"},
		"the DNS runs no mail server":        {"ODGT", "o.test d.test t.test", "OgT"},
		"none on a route without a gateway":  {"ODT", "o.test x.test t.test", "O-T"},
		"none if the gateway shows its name": {"ODGT", "o.test x.test g.test t.test", "O-GT"},
		"none inside the sender":             {"ODGT", "o.test x.test o.test y.test t.test", "O-OgT"},
		"none inside the receiver":           {"ODGT", "o.test t.test x.test t.test", "OT-T"},
		"none that may be the sender's":      {"ODGT", "x.test t.test", "-T"},
		"none that may be the receiver's":    {"ODGT", "o.test x.test", "O-"},
	} {
		path.Routes = []roster.PathRoute{{Name: "in", Crosses: readProviders(t, c.route)}}
		if got := spellOwners(path, c.hosts); got != c.want {
			t.Errorf("%s: the owners of %q are %q, want %q", name, c.hosts, got, c.want)
		}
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
