package web

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"mailquorum/internal/api"
	"mailquorum/internal/typed"
	"mailquorum/internal/wording"
)

// overviewPart is what only the page of several domains has. It says which customers are hit, and how we know.
type overviewPart struct {
	lanesCard
	Above, Below []group // the names of the domains follow the groups in trouble, or else all groups

	Domains, Found int // how many there are, and how many of them match View.Find
	Lists          []domainList

	// The second view has these, and neither groups nor lists.
	Table  *table
	Counts string // of the domains, by state
}

// domainList has the names of the domains that fare alike.
type domainList struct {
	listKind
	Heading, Reason string
	Names           []domainName
}

// domainName is an entry of a list. Title is "" unless the domain has one, and State unless it is in trouble.
type domainName struct{ Name, Link, Title, State string }

// listKind is what the domains of one list have in common.
type listKind struct {
	wording.Standing
	Tone string
}

// describeOverview reads and draws the time that the view asks for, or else the table of uptimes.
func (s *server) describeOverview(
	f frame, st api.Status, domains []api.Domain, view viewedTime, isTable bool,
) *overviewPart {
	view = view.with(cmp.Or(view.period, periods[0]), view.At)
	wanted := strings.ToLower(view.Find[strings.LastIndex(view.Find, "@")+1:]) // people paste a user's address
	isFound := func(d api.Domain) bool {
		return strings.Contains(strings.ToLower(d.Name+" "+s.ownTitle(d)), wanted) || d.Name == typed.Name(wanted)
	}
	found := slices.DeleteFunc(slices.Clone(domains), func(d api.Domain) bool { return !isFound(d) })

	p := &overviewPart{lanesCard: lanesCard{View: view}, Domains: len(domains), Found: len(found)}
	if isTable {
		p.Table, p.Counts = s.listUptimes(st, found), wording.CountDomains(found)
		return p
	}
	p.Lists = listDomains(st, found, view)
	s.addTitles(p.Lists, found)

	hasNoneFound := func(g []api.Domain) bool { return !slices.ContainsFunc(g, isFound) }
	above, below := chooseGroups(slices.DeleteFunc(groupDomains(domains), hasNoneFound))
	if len(above) == 0 {
		above, below = below, nil
	}
	p.setTraffic(s.source.GroupTraffic(listLanes(slices.Concat(above, below)), view.Length, view.until()))

	var incidents []api.Incident
	for _, in := range s.source.Incidents() {
		if in.IsDelivery() && p.Traffic.Overlaps(api.Range{From: in.Onset, To: cmp.Or(in.Closed, st.Now)}) {
			incidents = append(incidents, st.WithRecovery(in))
		}
	}
	p.addEvents(incidents, nil)

	drawer := p.newDrawer(f, incidents)
	for _, g := range above {
		p.Above = append(p.Above, p.drawGroup(drawer, g, incidents))
	}
	for _, g := range below {
		p.Below = append(p.Below, p.drawGroup(drawer, g, incidents))
	}
	return p
}

// ownTitle returns the title that the file gives a domain or a single route, or "".
func (s *server) ownTitle(d api.Domain) string {
	if title := titleOf(d, s.Services); title != d.Name {
		return title
	}
	return ""
}

func (s *server) addTitles(lists []domainList, domains []api.Domain) {
	titles := map[string]string{}
	for _, d := range domains {
		titles[d.Name] = s.ownTitle(d)
	}
	for _, list := range lists {
		for i, name := range list.Names {
			list.Names[i].Title = titles[name.Name]
		}
	}
}

// listDomains sorts domains into lists, the worst first. They must be in the order of api.Status.Domains.
func listDomains(st api.Status, domains []api.Domain, view viewedTime) (lists []domainList) {
	sorter := newListSorter(st)
	for _, alike := range partition(domains, sorter.kindOf) {
		list := domainList{listKind: sorter.kindOf(alike[0])}
		list.Heading, list.Reason = list.Describe(len(alike))

		slices.SortFunc(alike, func(a, b api.Domain) int { return cmp.Compare(a.Name, b.Name) })
		for _, d := range alike {
			name := domainName{Name: d.Name, Link: "?domain=" + url.QueryEscape(d.Name), State: wording.DomainState(d)}
			if view.Domain = d.Name; !view.IsLive() {
				name.Link = view.Link()
			}
			list.Names = append(list.Names, name)
		}
		lists = append(lists, list)
	}

	slices.SortStableFunc(lists, func(a, b domainList) int { return a.rank() - b.rank() })
	return lists
}

// rank puts all domains whose own messages fail before the many for which that is inferred.
func (k listKind) rank() int {
	return slices.Index([]bool{
		k.IsFailing && !k.IsInferred,
		k.IsFailing,
		k.HasBacklog && !k.IsInferred,
		k.HasBacklog,
		true,
	}, true)
}

// listSorter finds the list of each domain. Its maps are by service.
type listSorter struct {
	isFailing map[string]bool // its own test messages fail in its open incident
	backlogs  map[string]api.Backlog
}

func newListSorter(st api.Status) listSorter {
	l := listSorter{map[string]bool{}, map[string]api.Backlog{}}
	for _, in := range st.Incidents {
		for _, s := range st.Services {
			if s.Incident == in.ID {
				l.isFailing[s.Name] = in.IsShownBy(s.Name)
			}
		}

		if in.HasRecentBacklog(st.Now) || in.Closed.IsZero() && in.HasBacklog() {
			for service, b := range in.BacklogsOf(in.AllServices()) {
				l.backlogs[service] = l.backlogs[service].Plus(b)
			}
		}
	}
	return l
}

func (l listSorter) kindOf(d api.Domain) listKind {
	worst := d.Worst()
	kind := listKind{wording.StandingOf(d), toneOf(worst)}

	var backlog api.Backlog
	for _, s := range d.Services {
		backlog = backlog.Plus(l.backlogs[s.Name])
	}

	switch {
	case kind.IsFailing:
		isShown := func(s api.Service) bool { return s.IsFailing() && (s.Incident == "" || l.isFailing[s.Name]) }
		kind.IsInferred = !slices.ContainsFunc(d.Services, isShown)
	case !backlog.IsOver():
		kind.HasBacklog = true
		kind.IsInferred = backlog.Missing() == 0
		kind.Tone = "slow"
	case worst.State == api.Recovering: // it is listed with the others that work
		worst.State = api.Up
		kind.Tone = toneOf(worst)
	}
	return kind
}
