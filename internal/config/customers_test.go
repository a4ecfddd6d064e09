package config

import (
	"strings"
	"testing"
)

func TestThePublicListIsExplained(t *testing.T) {
	one, two := map[string]*Domain{"a.test": {}}, map[string]*Domain{"a.test": {}, "b.test": {}}
	for name, c := range map[string]struct {
		domains  map[string]*Domain
		byDomain *bool
		isListed bool
		want     string
	}{
		"one domain":  {one, nil, true, ""},
		"two domains": {two, nil, false, "at https://status.test/domains/NAME/. If all are your own, set http.public_by_domain to false"},
		"customers":   {two, new(true), false, "lists no domain"},
		"one company": {two, new(false), true, "lists all domains"},
	} {
		f := File{Domains: c.domains, HTTP: HTTP{PublicListen: ":9312", PublicURL: "https://status.test/", PublicByDomain: c.byDomain}}
		if got := f.DescribePublicList(); f.ListsDomains() != c.isListed || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: listed = %t, and %q; want %t, and %q", name, f.ListsDomains(), got, c.isListed, c.want)
		}
	}
}
