package web

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// frame is what every page has around its content.
type frame struct {
	Title, Tone string    // for the browser's tab
	Site        string    // heads each page
	Done        string    // what the form that led here has done
	DoneID      string    // of the silence or maintenance that it has made
	Now         time.Time // in the monitor's time zone
	Refresh     int       // seconds; 0: never
	Public      bool
	Buttons     []Button
	Root        string // precedes each link: see rootOf
	User        string // who is logged in; "": nobody
	PageDomain  string // from whose page the reader comes, and whom the forms then address; may be empty

	HistoryProblem string // see Options

	query string // of the page's own URL
}

// Reload returns the content of the tag that reloads a page without JavaScript. It names the page's URL, because a
// browser would only scroll if that had a fragment.
func (f frame) Reload() string { return "30; url=?" + f.query }

// newFrame returns the frame of a private page, without its title.
func (s *server) newFrame(r *http.Request, st api.Status) frame {
	f := frame{Site: "mailquorum", Now: st.Now, Root: rootOf(r), User: userOf(r), Done: s.confirmForm(r, st)}
	f.query = r.URL.Query().Encode()
	f.PageDomain = queriedDomain(r)
	return f
}

// publicLink is where the users of some domains can follow their email.
type publicLink struct {
	Href      string // "": each domain has its own
	Pattern   string // of those addresses
	IsPreview bool   // Href is on this port, because http.public_url is not set
}

// linkPublicView returns the view of a domain, or for "" that of all.
func (s *server) linkPublicView(root, domain string) publicLink {
	link := publicLink{Href: strings.TrimSuffix(s.PublicURL, "/") + "/", IsPreview: s.PublicURL == ""}
	if link.IsPreview {
		link.Href = root + "public/"
	}

	switch {
	case domain != "":
		link.Href += "domains/" + domain + "/"
	case s.ByDomain && link.IsPreview:
		link.Href = ""
	case s.ByDomain:
		link.Href, link.Pattern = "", link.Href+"domains/NAME/"
	}
	return link
}

// answer is a panel at the top of a page, which says in a sentence how mail is doing.
type answer struct {
	Tone, Headline, Detail string
	Blind                  bool

	// The rest is set for an incident.
	Incident   *api.Incident
	IsBrief    bool // its facts and advice are folded away, which leaves the first screen to the domains
	Now        time.Time
	Root       string
	PageDomain string    // as in frame
	IsAtPager  bool      // some pager has accepted its alert, and has not reported an acknowledgement
	Silenced   time.Time // until when a silence or maintenance covers all its services; zero: none does
	SilenceID  string    // of that, if a form can end it
	Where      string    // the mail stops, if the headline does not say that
	Affected   string    // the domains
	SeenFrom   string    // the regions, and their share
	Hosts      string    // to look at, if the others have outvoted them
	Users      []string
	Contacts   []contact // one of them is at fault; call the first one first
	QueueID    string    // of a mail that the provider holds
	Links      []notify.Link
	Public     publicLink
	Waiting    []string // says which destinations do not accept its alert

	// These are set on the page of one of several affected domains. If that has had no test message, it has no
	// documents of its own, and Domain is "".
	IsShared bool
	Domain   string

	AcknowledgedBy string
	BeforeNewest   string // names the destinations that were alerted after that
	CanAcknowledge bool   // it has an open alert that nobody has acknowledged
}

// Confirmation says when the incident was detected, and when its provider confirmed it.
func (a answer) Confirmation() string {
	return wording.DescribeConfirmation(*a.Incident, func(t time.Time) string { return formatTime(t, a.Now) })
}

// contact is somebody to call. Support may be empty. OwnServer is the host to check instead, if it is the user's own.
type contact struct{ Name, Support, OwnServer string }

// readOverview returns the overview of a domain, or of all for "". Its incidents and silences are those of all.
func readOverview(source Source, domain string) (api.Status, error) {
	if domain == "" {
		return source.Overview(), nil
	}

	st := source.DomainOverview(domain)
	if len(st.Services) == 0 {
		return st, fmt.Errorf("%w: the domain %q is not monitored", api.ErrNotFound, domain)
	}
	return st, nil
}

// endableID returns the ID of a silence or maintenance, or "" if only an edit of the file can end it.
func endableID(q api.Remark) string {
	if q.IsFromFile() {
		return ""
	}
	return q.ID
}

func describePause(domains []api.Domain, q api.Remark, now time.Time) string {
	return wording.Pause(domains, q, func(t time.Time) string { return formatMinute(t, now) })
}

// answerStatus returns an answer for each delivery incident, the worst first, and one for the domains that the monitor
// cannot test. Without either, it returns one for the worst state.
func (s *server) answerStatus(f frame, st api.Status, domains []api.Domain) (out []answer) {
	told := map[string]bool{}
	for _, v := range api.SortByUrgency(domains) {
		i := slices.IndexFunc(st.Incidents, func(in api.Incident) bool { return in.ID == v.Incident })
		isBlind := v.State == api.Blind

		switch {
		case i < 0 && out == nil:
			out = append(out, answerState(st, domains))
		case isBlind && !told["blind"]:
			out = append(out, answerState(st, onlyBlind(st).Domains()))
		}
		told["blind"] = told["blind"] || isBlind

		if i >= 0 && !told[v.Incident] {
			out = append(out, s.answerIncident(f, st, st.Incidents[i]))
			told[v.Incident] = true
		}
	}

	if out == nil {
		return []answer{answerState(st, nil)}
	}
	return out
}

func onlyBlind(st api.Status) api.Status {
	st.Services = slices.DeleteFunc(slices.Clone(st.Services), func(v api.Service) bool { return v.State != api.Blind })
	return st
}

// answerState words the state of the first domain, and of those that share it.
func answerState(st api.Status, domains []api.Domain) answer {
	a := answer{Tone: "none"}
	a.Headline, a.Detail = wording.StatusHeadline(st, domains)
	if len(domains) == 0 {
		return a
	}

	v := domains[0].Worst()
	a.Tone = toneOf(v)
	if v.IsHealthy() && st.RecentBacklogs() != nil {
		a.Tone = "slow"
	}
	a.Blind = v.State == api.Blind
	for _, in := range st.Incidents {
		isAbout := in.Closed.IsZero() && slices.Contains(in.Services, v.Name)
		if in.WorstLevel() == api.Level(v.State) && isAbout { // blind or regional
			v.Since = in.Onset
		}
	}
	if v.State != api.Up && v.State != api.Unknown && !v.Since.IsZero() {
		a.Detail += " This began at " + formatZonedTime(v.Since, st.Now) + "."
	}
	return a
}

// answerIncident words an incident. The state of its services tracks the mail sooner than it does.
func (s *server) answerIncident(f frame, st api.Status, in api.Incident) answer {
	domains := st.Domains()
	a := answer{
		Tone:       incidentTone(in),
		Headline:   wording.Headline(in),
		Incident:   &in,
		Now:        st.Now,
		Root:       f.Root,
		PageDomain: f.PageDomain,
		Affected:   wording.AffectedDomains(domains, in),
		Contacts:   s.listContacts(in),
		Links:      s.source.IncidentLinks(in),
	}
	a.Public = s.linkPublicView(f.Root, f.PageDomain)
	if confirmed, affected := in.AffectedDomains(); affected == 1 && s.ByDomain {
		a.Public = s.linkPublicView(f.Root, confirmed[0])
	}

	for _, q := range st.Silences {
		isUncovered := func(service string) bool { return !q.Covers(service) }
		if q.IsActive(st.Now) && !slices.ContainsFunc(in.Services, isUncovered) && q.Until.After(a.Silenced) {
			a.Silenced, a.SilenceID = q.Until, endableID(q)
		}
	}
	s.addAlerts(&a, st, in)
	if in.State == api.IncidentOpen && in.Lead != "" {
		a.Headline = in.Lead
		a.Where = wording.Headline(in) + "."
	}
	if in.IsOutvoted() {
		a.Headline, a.Detail = wording.Outvoted(st, in)
		a.Hosts = wording.OutvotedHosts(st, in)
	}
	a.SeenFrom = describeWitnesses(in)
	for _, name := range in.Services {
		a.Users = appendNew(a.Users, s.Services[name].Users)
	}
	a.Users = api.Shorten(a.Users, "and %d more")

	affected := slices.DeleteFunc(api.SortByUrgency(domains), func(v api.Service) bool { return v.Incident != in.ID })
	if len(affected) == 0 {
		return a
	}

	v := affected[0]
	a.Tone = stateTones[v.State]
	if seeing := v.CountFailingRegions(); a.SeenFrom == "" && seeing > 0 && v.N > 1 { // one domain's part has no regions
		a.SeenFrom = fmt.Sprintf("%d of %d regions", seeing, v.N)
	}
	isOfOneDomain := !slices.ContainsFunc(affected, func(other api.Service) bool { return other.Domain() != v.Domain() })
	isUntried := func(s api.Service) bool { return s.State == api.NotConfirmed && s.IsAffectedBy(in) }
	switch {
	case v.State == api.Recovering:
		a.Where = ""
		a.Headline = "Mail is working again for " + wording.NameAffected(domains, in)
		if slices.ContainsFunc(st.Services, isUntried) {
			a.Headline = "Mail is working again where it was tested"
		}
		waits := cmp.Or(v.Waits, "waiting for the regions to confirm the recovery")
		a.Detail = "The incident closes by itself. It is " + waits + "."
		if in.IsOpenElsewhere {
			a.Detail = "The incident stays open, because the mail of other domains may still fail."
		}
	case v.State == api.NotConfirmed:
		a.Where = ""
		a.Headline = "It is unknown whether mail works again for " + wording.NameAffected(domains, in)
		a.Detail = "What the regions see of " + wording.EmailOfDomain(v.Domain(), v.Direction()) +
			": " + wording.CountRegions(v) + "."
		return a
	case !isOfOneDomain: // the times of one domain would mislead
		return a
	case (v.Condition == verdict.Refused || v.Condition == verdict.Unreadable) && v.Symptom != "":
		a.Detail = wording.Capitalize(v.Symptom) + "."
		return a
	case v.State != api.Down && v.Latency > 0:
		a.Detail = "The newest test message that has arrived took " + formatLatency(v.Latency) + "."
	}
	if v.State != api.Recovering && v.Usual > 0 {
		a.Detail = strings.TrimSpace(a.Detail + " Delivery usually takes " + formatLatency(v.Usual) + ".")
	}

	if v.Path == nil || v.Path.Direction == roster.Internal { // otherwise the queue ID is the sender's
		a.QueueID = findOldestHeld(v, in.Onset, st.Now)
	}
	return a
}

// describeWitnesses returns "eu-west, us-east (2 of 3 regions)", or "" if the regions are not known.
func describeWitnesses(in api.Incident) string {
	regions, all := in.RegionsHit(), len(in.Votes.Ballots)
	if in.IsOutvoted() {
		regions = wording.OutvotedRegions(in)
	}

	if len(regions) == 0 || all < max(2, len(regions)) {
		return strings.Join(regions, ", ")
	}
	return fmt.Sprintf("%s (%d of %d regions)", strings.Join(regions, ", "), len(regions), all)
}

// addAlerts adds to an answer what has become of its incident's alerts, and whether other domains share it.
func (s *server) addAlerts(a *answer, st api.Status, in api.Incident) {
	if whole, ok := s.source.Incident(in.ID); ok && len(whole.Services) > len(in.Services) {
		a.IsShared = true
		if len(in.MailByService) > 0 {
			a.Domain, _ = whole.DomainOfService(in.Services[0])
		}
		in = whole // one domain's part of it lacks the alerts
	}

	isOfOther := func(w api.WaitingAlert) bool { return w.Incident != in.ID }
	st.WaitingAlerts = slices.DeleteFunc(slices.Clone(st.WaitingAlerts), isOfOther)
	a.Waiting = wording.WaitingAlerts(st)

	newest := api.Event{By: in.AcknowledgedBy} // somebody else may have taken over
	for _, e := range in.Timeline {
		if e.What == api.Acknowledged && !e.At.Before(newest.At) {
			newest = e
		}
	}
	a.AcknowledgedBy = newest.By
	a.BeforeNewest = wording.BeforeNewestAlert(in)

	a.CanAcknowledge = in.HasOpenAlert() && (newest.By == "" || in.ListUnacknowledged() != nil)
	a.IsAtPager = in.SelectRinging(s.Pagers) != nil
}

// findOldestHeld returns the queue ID of the oldest recent canary that a provider has held since an onset, or "".
func findOldestHeld(v api.Service, onset, now time.Time) (queueID string) {
	oldest := now
	for _, g := range v.Regions {
		for _, c := range g.Recent {
			isHeld := c.Fate == api.FateAwaited || c.Fate == api.FateMissing
			if isHeld && c.Sent.Before(oldest) && !c.Sent.Before(onset) && g.Vote.Reason.IsDelay() {
				oldest = c.Sent
				queueID = c.QueueID
			}
		}
	}
	return queueID
}

// listContacts returns the providers that an incident names, the one to call first in front.
func (s *server) listContacts(in api.Incident) (contacts []contact) {
	first, ok := blame.CallFirst(in.Suspects)
	if !ok {
		return []contact{{in.Provider, s.Support[in.Provider], s.OwnServers[in.Provider]}}
	}

	others := slices.DeleteFunc(slices.Clone(in.Suspects), func(p roster.Provider) bool { return p == first })
	for _, p := range append([]roster.Provider{first}, others...) {
		c := contact{Name: wording.NameContact(p)}
		if p.Kind != roster.DNS {
			c.Support, c.OwnServer = s.Support[p.Name], s.OwnServers[p.Name]
		}
		contacts = append(contacts, c)
	}
	return contacts
}

// describeUsers says whom an incident affects.
func describeUsers(in api.Incident, about map[string]ServiceInfo) (users []string) {
	var others []string
	for _, name := range in.Services {
		isHit := slices.ContainsFunc(in.Impacts, func(i api.Impact) bool { return i.Service == name })
		if !isHit && len(in.Impacts) > 0 && in.IsWidespread() { // it was repaired before the others
			continue
		}

		info := about[name]
		users = appendNew(users, info.Users)
		if info.Users == "" {
			others = appendNew(others, cmp.Or(info.Domain, info.Title, name))
		}
	}
	if others != nil {
		users = append(users, "Users of "+shortNames(others))
	}
	return users
}

// appendNew appends a text, unless it is empty or in the list.
func appendNew(list []string, text string) []string {
	if text == "" || slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}
