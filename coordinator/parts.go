package coordinator

import (
	"fmt"
	"slices"
	"strings"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// A signed remark has room for the services of about a hundred domains. A text for more is stored in parts, each a whole
// remark for some of its readers. People know only the ID of the first. A correction or an end has a part for each.

// partMark stands between the ID of a text and the number of one of its further parts.
const partMark = "-part"

func partID(id string, i int) string {
	if i == 0 {
		return id
	}
	return fmt.Sprint(id, partMark, i+1)
}

// wholeID returns the ID of the text that a part belongs to.
func wholeID(id string) string {
	whole, _, _ := strings.Cut(id, partMark)
	return whole
}

// splitRemark returns the remarks as which r is signed. Only a public text, its correction and its end can be several.
func (rs *remarks) splitRemark(r api.Remark) (parts []api.Remark) {
	switch {
	case r.Kind == api.Update && r.Of != "", r.Kind == api.End:
		of := r.Of
		r.Services = nil
		for i := 0; i == 0 || rs.Store.HasRemark(partID(of, i)); i++ {
			r.Of = partID(of, i)
			parts = append(parts, r)
		}
	case r.IsPublicText() && !rs.fits(r):
		r.Services = onePerDomain(rs.Node.Roster, r.Services)
		parts = rs.halveUntilItFits(r)
	default:
		return []api.Remark{r}
	}

	for i := range parts {
		parts[i].ID = partID(r.ID, i)
	}
	return parts
}

func (rs *remarks) halveUntilItFits(r api.Remark) []api.Remark {
	if len(r.Services) < 2 || rs.fits(r) {
		return []api.Remark{r}
	}

	first, second := r, r
	first.Services, second.Services = r.Services[:len(r.Services)/2], r.Services[len(r.Services)/2:]
	return append(rs.halveUntilItFits(first), rs.halveUntilItFits(second)...)
}

// fits reports whether the other hosts would accept a remark of that size as any part.
func (rs *remarks) fits(r api.Remark) bool {
	r.ID = partID(r.ID, roster.MaxServices)
	_, err := rs.signRemark(r)
	return err == nil
}

// onePerDomain keeps one service of each domain, which is enough to address its readers. It prefers the internal one,
// which no edit of the domain removes.
func onePerDomain(ro *roster.Roster, services []string) (kept []string) {
	isListed := setOf(services)
	for _, s := range ro.Services {
		if isListed[s.Name] {
			kept = append(kept, findInternal(ro, s))
		}
	}
	slices.Sort(kept)
	return slices.Compact(kept)
}

func findInternal(ro *roster.Roster, of roster.Service) string {
	for _, s := range ro.Services {
		if s.Path != nil && s.Path.Direction == roster.Internal && s.Path.Domain == domainOf(of) {
			return s.Name
		}
	}
	return of.Name
}

// joinParts returns each text once, with the readers of all its parts.
func joinParts(parts []api.Remark) (texts []api.Remark) {
	index := map[string]int{}
	for _, r := range parts {
		r.ID = wholeID(r.ID)
		if i, ok := index[r.ID]; ok {
			texts[i].Services = slices.Concat(texts[i].Services, r.Services)
		} else {
			index[r.ID] = len(texts)
			texts = append(texts, r)
		}
	}
	return texts
}
