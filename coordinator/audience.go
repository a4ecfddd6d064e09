package coordinator

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// This file words the notifications for a destination that may hear of only some domains. The pipeline hands it an event
// without any text. All facts come from an incident.Part, from view.ForNotification, or from a remark that narrowRemark
// has cut down. customers.go has what a customer is spared beyond that.

// describe implements notify.Config.Describe.
func (nf *notifier) describe(a *notify.Audience, destination string, e notify.Event) notify.Event {
	e.Details = map[string]any{"decided_by": nf.Node.Name}
	if e.Services != nil {
		e.Details["services"] = e.Services
	}

	kind := e.Alert.Subject.Kind()
	switch {
	case e.Summary != "": // it is general
	case kind == api.SubjectSilence:
		e = nf.describeSilence(a, e)
	case kind == api.SubjectTest:
		e = nf.describeDrill(a, e)
	case kind == health.Backlog:
		e = nf.describeBacklog(a, e)
	case health.IsKind(kind):
		e = nf.describeMonitorTicket(e)
	default:
		e = nf.describeIncident(a, destination, e)
	}

	switch mail := nf.flowsOf(e.Own); {
	case e.Summary != "" || mail == nil:
	case e.Action == store.Resolve:
		e.SetText(wording.PlainEnd(mail))
	default:
		e.SetText(wording.PlainTrouble(mail, api.Level(e.Class)))
	}
	e.Links = slices.Concat(nf.linkPages(a, e.Own), e.Links)

	// Whoever gets the tickets about the monitor itself stands in for its staff.
	isForStaff := health.IsKind(kind) && kind != health.Backlog && kind != health.Declared && kind != health.Alias
	names, areCustomers := nf.listCustomers()
	if isForStaff || !areCustomers {
		return e
	}
	return nf.findNamesakes(names, e).hideIn(forCustomer(e))
}

func (nf *notifier) flowsOf(services []string) (flows wording.MailFlows) {
	for _, service := range services {
		flows = append(flows, incident.FlowOf(nf.Node.Roster, service))
	}
	return flows
}

// maxLinkedDomains limits the links to domains' pages in one notification.
const maxLinkedDomains = 3

// linkPages returns links to the pages of the domains of some services, or else to those of the audience. It prefers the
// public pages, which need no login and lead to no other domain. A customer gets no others.
func (nf *notifier) linkPages(a *notify.Audience, services []string) (links []notify.Link) {
	if len(services) == 0 {
		services = a.Services()
	}

	var domains []string
	for _, f := range nf.flowsOf(services) {
		if !slices.Contains(domains, f.Domain) && len(domains) < maxLinkedDomains {
			domains = append(domains, f.Domain)
		}
	}

	for _, domain := range domains {
		link := notify.Link{Kind: "status", Text: "Status page"}
		if len(domains) > 1 {
			link.Text += " of " + domain
		}
		switch {
		case nf.PublicURL != "":
			link.Href = strings.TrimSuffix(nf.PublicURL, "/") + "/domains/" + url.PathEscape(domain) + "/"
		case nf.URL != "" && !nf.areCustomers():
			link.Href = nf.URL + "/?" + url.Values{"domain": {domain}}.Encode()
		default:
			return nil
		}
		links = append(links, link)
	}
	return links
}

// addTools adds the links to the runbook, the dashboard and a trace. A customer has no login for any of those, and
// neither may those for whom there are public pages.
func (nf *notifier) addTools(e notify.Event, onset time.Time) notify.Event {
	if nf.PublicURL != "" || nf.areCustomers() || len(e.Own) == 0 {
		return e
	}

	to := linkTarget{class: e.Class, services: e.Own, onset: onset, trace: nf.findTrace(e.Own[0], onset)}
	e.Links = slices.DeleteFunc(nf.buildLinks(to), func(l notify.Link) bool { return l.Kind == "status" })
	e.Details["runbook"] = nf.runbookHint(e.Class)
	if to.trace != "" {
		e.Details["trace"] = to.trace
	}
	return e
}

// narrowContacts returns the contacts with only the accounts on the routes of an audience. One whose address is in
// another monitored domain keeps nothing but its provider. A customer gets none of the operator's support contacts, and
// only the servers in its own domains are called its own.
func (nf *notifier) narrowContacts(a *notify.Audience) wording.Contacts {
	isOfOther := func(domain string) bool {
		service, isMonitored := nf.serviceOfDomain[strings.ToLower(domain)]
		return isMonitored && !a.Has(service)
	}

	own := nf.Contacts
	own.Accounts = map[string]wording.MonitorAccount{}
	if nf.areCustomers() {
		own.Support, own.OwnServers = nil, map[string]string{}
		for _, f := range nf.flowsOf(a.Services()) {
			for provider, host := range nf.Contacts.OwnServers {
				if strings.HasSuffix("."+strings.ToLower(host), "."+f.Domain) {
					own.OwnServers[provider] = host
				}
			}
		}
	}

	add := func(key string) {
		account, exists := nf.Contacts.Accounts[key]
		if _, domain, _ := strings.Cut(account.Address, "@"); isOfOther(domain) {
			account = wording.MonitorAccount{Provider: account.Provider}
		}
		if exists {
			own.Accounts[key] = account
		}
	}

	for _, service := range a.Services() {
		s, _ := nf.Node.Roster.Service(service)
		for _, r := range s.Routes {
			for _, name := range []string{own.Routes[r.Name].From, own.Routes[r.Name].To} {
				add(name)
				for _, region := range nf.Node.Roster.Regions {
					add(name + "/" + region.Name)
				}
			}
		}
	}
	return own
}

// narrowIncident returns an audience's part of an incident. failing are services that it affects now, even if only by
// inference.
func (nf *notifier) narrowIncident(a *notify.Audience, in api.Incident, failing []string) (api.Incident, bool) {
	var services []api.Service
	for _, name := range a.Services() {
		own, _ := nf.Node.Roster.Service(name)
		s := api.Service{Name: name, Path: own.Path}
		if slices.Contains(failing, name) {
			s.Incident = in.ID
		}
		services = append(services, s)
	}

	own, ok := view.ForNotification(in, services)
	if !incident.TraitsOf(in.Subject.Kind()).HasTally {
		own.Tally = api.Tally{}
	}
	return own, ok
}

// withReportsFigures gives an audience's part of an incident the figures of its report, if other domains share the
// incident. It returns false if they cannot be counted now.
func (nf *notifier) withReportsFigures(e notify.Event, in, own api.Incident) (_ api.Incident, ok bool) {
	if counted := in.CountedServices(); own.Mail.Sent == 0 || len(e.Audience.Select(counted)) == len(counted) {
		return own, true
	}
	if !e.MayWait {
		return own, false
	}

	var domains []string
	for _, service := range own.Services {
		domain, _ := own.DomainOfService(service)
		domains = append(domains, domain)
	}

	ctx, cancel := context.WithTimeout(context.Background(), nf.Node.Timing.Rank)
	defer cancel()
	report, err := nf.countPart(ctx, in, domains)
	if err != nil {
		return own, false
	}
	return view.WithFiguresOf(report, own), true
}

// describeIncident words any notification about an incident.
func (nf *notifier) describeIncident(a *notify.Audience, destination string, e notify.Event) notify.Event {
	in, exists := nf.findIncident(e.Incident)
	if !exists {
		return e
	}

	var failing []string
	if e.Action == store.Trigger {
		failing = nf.decider.selectDown(in.Provider, a.Services())
	}
	own, isConcerned := nf.narrowIncident(a, in, failing)
	e.Own = notify.NewAudience(slices.Concat(e.Own, own.Services)).Services()
	if len(e.Own) == 0 {
		return e
	}
	if !isConcerned {
		own = api.Incident{ID: in.ID, Subject: in.Subject, Services: e.Own}
	}
	own, isCounted := nf.withReportsFigures(e, in, own)
	if !isCounted {
		own.Mail = api.Mail{}
	}

	now := time.Now().In(nf.Zone)
	onset := cmp.Or(own.TroubleStart(), e.At)
	if e.Action == store.Resolve {
		e.SetText(nf.wordEnd(now, a, e, in, own))
	} else if d, ok := nf.describeOpen(a, e, in); ok {
		e.SetText(d.Text)
		e.Votes, e.News, own.Onset, onset = d.Votes, d.News, d.Onset, d.Onset
	}

	if e.Occasion == notify.Reminder || e.Occasion == notify.Acknowledgement {
		return nf.describeToRoom(now, destination, e, in, own)
	}

	e.Details["incident"], e.Details["provider"] = e.Incident, e.Source
	e.Details["onset"] = onset.In(nf.Zone).Format(time.RFC3339)
	if own.Mail.Sent > 0 {
		e.Details["test_mails"] = wording.MailSummary(own.Tally)
	}
	return nf.addTools(e, onset)
}

// describeOpen returns what an open alert says to an audience now.
func (nf *notifier) describeOpen(a *notify.Audience, e notify.Event, in api.Incident) (d incident.Description, ok bool) {
	nf.decider.readPart(a, e.Alert, nf.narrowContacts(a), func(p incident.Part) { d, ok = p.Describe(e.Alert, e.Own, in.Onset) })
	if ok && in.Level == api.LevelBlind {
		d.Text = d.Text.WithNotices(nf.findNotices(api.Incident{Services: e.Own}))
	}
	return d, ok
}

// describeToRoom turns the event of an open alert into its reminder or its acknowledgement. own is the room's part of in.
func (nf *notifier) describeToRoom(now time.Time, room string, e notify.Event, in, own api.Incident) notify.Event {
	e.Votes.Ballots, e.Votes.Sum = nil, ""
	pagers := nf.listRinging(in, room)
	if nf.areCustomers() {
		pagers = slices.DeleteFunc(pagers, func(pager string) bool { return !nf.pipeline.IsWithin(pager, e.Audience) })
	}

	switch {
	case e.Occasion == notify.Acknowledgement:
		e.SetText(wording.Acknowledgement(own, e.Acknowledgement, pagers))
	case e.Summary != "":
		e.SetText(wording.Reminder(wording.Notification{Title: e.Title, Summary: e.Summary}, own, now, pagers...))
	}
	return e
}

// wordEnd words the end of an audience's part in an incident, which may go on for others. own is that part.
func (nf *notifier) wordEnd(now time.Time, a *notify.Audience, e notify.Event, in, own api.Incident) wording.Notification {
	t := wording.AlertFacts{All: nf.flowsOf(e.Own), WasMistaken: in.WasMistaken, IsHandedOver: in.WasSuperseded}
	watched := t.All
	nf.decider.readPart(a, e.Alert, wording.Contacts{}, func(p incident.Part) {
		watched, t.Moved, t.Removed = p.SplitFlows(e.Own)
		t.Untried = p.ListUntried(e.Own)
	})

	var text wording.Notification
	failing := nf.decider.selectDown(in.Provider, e.Own)
	switch {
	case in.IsDelivery():
		t.IsHandedOver = t.IsHandedOver && failing != nil
		text = t.Resolved()
	case watched == nil:
		text = wording.TroubleMoved(t.All)
	case in.Subject.Kind() == api.SubjectRegional && failing != nil:
		text = wording.TroubleSpread(watched, nf.decider.findDeliveryID(in.Provider))
	default:
		text = wording.TroubleOver(in.Subject.Kind(), watched)
	}
	if own.Onset.IsZero() {
		return text
	}

	silences := nf.findSilences(now, e.Own)
	for i, s := range silences {
		silences[i] = nf.silenceFacts(now, narrowRemark(a, store.Remark{Remark: s.Remark, Signer: s.Host}))
	}
	text = text.WithBacklog(own).WithSilences(silences)
	text.Details = slices.Concat(text.Details, wording.ResolvedDetails(own, now))

	next, ok := nf.Store.Incident(api.IncidentID(in.Subject, in.Epoch+1))
	if ok && next.Closed.IsZero() && (failing != nil || a.Select(next.Services) != nil) {
		text.Details = append(text.Details, wording.FailedAgain(next))
	}
	return text
}

// narrowRemark returns a silence, maintenance or drill with only an audience's services. It keeps what the person has
// written only if that was about no other domain.
func narrowRemark(a *notify.Audience, r store.Remark) store.Remark {
	own := slices.DeleteFunc(slices.Clone(a.Services()), func(service string) bool { return !r.Covers(service) })
	if len(own) != len(r.Services) {
		r.Text = ""
	}
	r.Services = own
	return r
}

func (nf *notifier) describeSilence(a *notify.Audience, e notify.Event) notify.Event {
	all := nf.listSilences()
	r := store.Remark{Remark: api.Remark{Kind: api.Maintenance, Services: e.Own}} // a window that the file no longer has
	i := slices.IndexFunc(all, func(r store.Remark) bool { return nf.silenceAlert(r) == e.Alert })
	if i >= 0 {
		r = narrowRemark(a, all[i])
		e.Details["silence"], e.Details["author"], e.Details["reason"] = r.ID, r.Author, r.Text
	}

	e.Own = r.Services
	switch now := time.Now(); {
	case len(r.Services) == 0:
	case e.Action == store.Resolve:
		e = nf.describeEndOfSilence(now, e, r)
	case i >= 0:
		e.SetText(nf.silenceFacts(now, r).Started())
	}
	return e
}

func (nf *notifier) describeDrill(a *notify.Audience, e notify.Event) notify.Event {
	for _, r := range nf.Store.ListRemarks() {
		if r.Kind != api.Drill || nf.drillAlert(r.Remark, nf.Node.Name) != e.Alert {
			continue
		}

		r = narrowRemark(a, r)
		text, ending := wording.TestAlert(nf.flowsOf(r.Services), nf.Node.Name, r.Author, r.Until.In(nf.Zone))
		if e.Action == store.Resolve {
			text = ending
		}
		e.SetText(text)
		e.Details["test"], e.Details["provider"] = true, e.Source
		if r.Text != "" {
			e.Details["reason"] = r.Text
		}
	}
	return nf.addTools(e, e.At)
}

// findBacklog returns an audience's part of the incident whose backlog has an alert.
func (nf *notifier) findBacklog(a *notify.Audience, alert api.AlertID) (api.Incident, bool) {
	in, _ := nf.Store.Incident(alert.Subject.Provider())
	return nf.narrowIncident(a, in, nil)
}

func (nf *notifier) describeBacklog(a *notify.Audience, e notify.Event) notify.Event {
	switch own, ok := nf.findBacklog(a, e.Alert); {
	case !ok || own.Mail.Sent == 0:
	case e.Action == store.Resolve:
		in, _ := nf.Store.Incident(e.Alert.Subject.Provider())
		own, _ = nf.withReportsFigures(e, in, own)
		e.SetText(wording.BacklogTicketOver(own, time.Now().In(nf.Zone)))
	default:
		e.SetText(wording.BacklogTicket(own, time.Now().In(nf.Zone)))
	}
	return nf.addTools(e, e.At)
}

// describeMonitorTicket also gives the ticket another key, because the name in its subject may be that of any account,
// domain or destination.
func (nf *notifier) describeMonitorTicket(e notify.Event) notify.Event {
	kind := e.Alert.Subject.Kind()
	if kind == health.Declared { // only its key is general, since 0.9.2 has stored it
		return e
	}
	e.HidesSubject = true

	switch isOver := e.Action == store.Resolve; {
	case kind != health.Alias:
		e.SetText(wording.MonitorTrouble(e.Class, isOver))
	case !isOver && len(e.Own) > 0:
		var domains []string
		for _, f := range nf.flowsOf(e.Own) {
			domains = append(domains, f.Domain)
		}
		e.SetText(wording.SenderReplaced("", domains))
	}
	return nf.addTools(e, e.At)
}

// judge implements notify.Config.Judge.
func (nf *notifier) judge(a *notify.Audience, alert api.AlertID) (s notify.Standing) {
	if alert.Subject.Kind() == health.Backlog {
		own, _ := nf.findBacklog(a, alert)
		return notify.Standing{IsOver: !own.HasBacklog(), HoldDown: health.StragglerWait}
	}

	nf.decider.readPart(a, alert, wording.Contacts{}, func(p incident.Part) {
		own := p.Judge(alert)
		s = notify.Standing{Class: string(own.Level), Failing: own.Failing, IsOver: own.IsOver, HoldDown: own.HoldDown}
	})
	return s
}
