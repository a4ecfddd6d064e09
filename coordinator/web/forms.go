package web

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

type userKey struct{}

// WithUser returns the request as that of a person whose login the caller has verified. Only such a
// request can use the forms. Its remarks bear that name.
func WithUser(r *http.Request, name string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), userKey{}, name))
}

// userOf returns "" without a login.
func userOf(r *http.Request) string {
	name, _ := r.Context().Value(userKey{}).(string)
	return name
}

// actPage has the forms about an incident, or about the whole monitor. It is a page of its own, because
// the others replace their content every few seconds.
type actPage struct {
	frame
	Status   api.Status
	Incident *api.Incident // nil: none
	Answer   answer        // of the incident
	Decision *decisionForm // nil if there is no provider to choose
	LoginURL string        // as in Options

	Domain    string   // that the link was about, or the only one; may be empty
	Token     string   // tells the forms of this page from those of any other: see formID
	Coverages []choice // what a silence or maintenance can be for
	Pauses    []openRemark

	Domains       []choice // whom an announcement can be for
	Announcements []openRemark

	// These are for the public updates of the incident.
	Draft       string
	Readerships []choice // all affected domains, and each of them
	Affected    []string // their labels
	Updates     []openRemark

	// After a refusal, these are the reason and what the person had typed.
	Refusal     string
	Form        url.Values
	CanConfirm  bool // the text names a customer, which the person may insist on
	HasLostForm bool // the page no longer offers the refused form
}

// choice is an option of a list.
type choice struct {
	Value, Label string
	IsChosen     bool
}

// openRemark is an announcement, silence or maintenance that a person can end, or an update that they can correct.
type openRemark struct {
	api.Remark
	Coverage string // the mail that it is about, or the domains whose users read it
}

// decisionForm lets a person name the provider that is responsible for an incident.
type decisionForm struct {
	Action    string
	Token     string // as in actPage
	IsRefused bool
	Providers []choice
	IsDecided bool
	Reason    string // as typed

	// While several are suspected and nobody has decided, one click names a provider to whom the Received fields point.
	Suggested  []choice
	Suggestion string
}

// newDecisionForm returns nil if nobody can be made responsible for the incident.
func (s *server) newDecisionForm(root string, in api.Incident) *decisionForm {
	candidates := s.source.Candidates(in.ID)
	if candidates == nil {
		return nil
	}

	form := &decisionForm{Action: root + "act/" + in.ID, Token: rand.Text(), Providers: listProviders(candidates)}
	if in.Decision != nil && in.Decision.Provider != "" {
		form.IsDecided = true
		choose(form.Providers, in.Decision.NamedProvider().Handle())
	}

	if wait, ok := in.LongestWait(); ok && !form.IsDecided && !in.IsFalseAlarm() && len(in.Suspects) > 1 {
		form.Suggested = listProviders(wait.PointsTo)
		form.Suggestion = wording.Suggestion(wait)
	}
	return form
}

// listProviders offers each provider once, even a company that plays two parts.
func listProviders(providers []roster.Provider) (list []choice) {
	for _, p := range providers {
		if c := (choice{Value: p.Handle(), Label: p.String()}); !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	return list
}

// listCoverages offers the incident's mail if there is an incident, then each domain, all, and each single direction.
func listCoverages(domains []api.Domain, in *api.Incident) (list []choice) {
	var affected []string
	var directions []choice
	byName := func(a, b api.Domain) int { return strings.Compare(a.Name, b.Name) }
	for _, d := range slices.SortedFunc(slices.Values(domains), byName) {
		list = append(list, choice{Value: d.Name, Label: d.Name})
		for _, s := range d.Services {
			if in != nil && s.IsAffectedBy(*in) {
				affected = append(affected, s.Name)
			}
			if len(d.Services) > 1 {
				directions = append(directions, choice{Value: s.Name, Label: wording.ServiceName(s)})
			}
		}
	}

	if affected != nil {
		label := "All alerts for " + wording.NameCoverage(domains, api.Remark{Services: affected})
		list = slices.Insert(list, 0, choice{Value: strings.Join(affected, " "), Label: label})
	}
	return slices.Concat(list, []choice{{Label: "All domains"}}, directions)
}

// choose selects the first option with that value.
func choose(list []choice, value string) {
	chosen := slices.IndexFunc(list, func(c choice) bool { return c.Value == value })
	for i := range list {
		list[i].IsChosen = i == chosen
	}
}

// chooseAgain selects what a refused form has sent, even if the list no longer offers it. Otherwise the next click would
// address others.
func chooseAgain(list []choice, value string) []choice {
	if !slices.ContainsFunc(list, func(c choice) bool { return c.Value == value }) {
		list = append(list, choice{Value: value, Label: api.Names(strings.Fields(value))})
	}
	choose(list, value)
	return list
}

// formStart is what the template needs to begin one of the page's forms.
type formStart struct {
	ID, Action, Token string
	Of                string // the remark that it is about
	IsRefused         bool
}

// Start returns the start of a form with an element's ID, for a kind of remark. of may be "".
func (p actPage) Start(id, kind, of string) formStart {
	// The action has no fragment, so that the answer to a refused form is shown from its top.
	return formStart{ID: id, Action: "?" + p.query, Token: p.Token, Of: of, IsRefused: p.IsRefused(kind, of)}
}

// IsRefused reports whether the form of that kind, and about that remark, was just refused.
func (p actPage) IsRefused(kind, of string) bool {
	return p.Form.Get("kind") == kind && p.Form.Get("of") == of
}

// Typed returns what a field of the form of that kind held when it was refused.
func (p actPage) Typed(kind, field string) string {
	if !p.IsRefused(kind, "") {
		return ""
	}
	return p.Form.Get(field)
}

func (s *server) newActPage(r *http.Request) (actPage, error) {
	st := s.source.Overview()
	p := actPage{Status: st, frame: s.newFrame(r, st), LoginURL: s.LoginURL, Token: rand.Text()}
	p.Title = "Silence, maintenance and announcements"
	p.Tone = "none"

	domains := st.Domains()
	for _, d := range domains {
		if len(domains) == 1 || d.Name == p.PageDomain {
			p.Domain = d.Name
		}
	}

	if id := r.PathValue("id"); id != "" {
		in, ok := s.source.Incident(id)
		if !ok {
			return p, api.ErrNoIncident
		}
		s.addIncidentForms(&p, in, domains)
	}

	p.Coverages = listCoverages(domains, p.Incident)
	p.Domains = s.listDomainChoices(domains)
	if len(domains) > 1 {
		p.Domains = append(p.Domains, choice{Label: "All " + wording.Count(len(domains), "domain")})
	}
	if p.PageDomain != "" {
		choose(p.Domains, p.PageDomain)
		choose(p.Coverages, p.PageDomain)
	}

	for _, a := range st.Announcements {
		p.Announcements = append(p.Announcements, openRemark{a, wording.NameReaders(domains, a)})
	}
	for _, q := range st.Silences {
		if !q.IsFromFile() {
			p.Pauses = append(p.Pauses, openRemark{q, wording.NameCoverage(domains, q)})
		}
	}
	return p, nil
}

func (s *server) addIncidentForms(p *actPage, in api.Incident, domains []api.Domain) {
	p.Incident = &in
	p.Answer = s.answerIncident(p.frame, p.Status, in)
	p.Title = p.Answer.Headline
	p.Tone = p.Answer.Tone
	p.Draft = draftUpdate(p.Status, in)
	p.Decision = s.newDecisionForm(p.Root, in)
	for _, u := range updatesOf(in, s.source.Updates()) {
		p.Updates = append(p.Updates, openRemark{u, wording.NameReaders(domains, u)})
	}

	isSpared := func(d api.Domain) bool {
		return !slices.ContainsFunc(d.Services, func(s api.Service) bool { return s.IsAffectedBy(in) })
	}
	p.Readerships = s.listDomainChoices(slices.DeleteFunc(slices.Clone(domains), isSpared))

	// The form names each domain, so that the text is for those that the person saw, even if the incident spreads meanwhile.
	var all []string
	for _, c := range p.Readerships {
		all, p.Affected = append(all, c.Value), append(p.Affected, c.Label)
	}
	if len(all) > 1 {
		label := "All " + wording.Count(len(all), "affected domain")
		p.Readerships = slices.Insert(p.Readerships, 0, choice{Value: strings.Join(all, " "), Label: label})
	}
	if p.PageDomain != "" {
		p.Readerships = chooseAgain(p.Readerships, p.PageDomain)
	}
}

// listDomainChoices offers some domains in the order of their names.
func (s *server) listDomainChoices(domains []api.Domain) (list []choice) {
	for _, d := range domains {
		c := choice{Value: d.Name, Label: d.Name}
		if title := s.ownTitle(d); title != "" {
			c.Label += " (" + title + ")"
		}
		list = append(list, c)
	}
	slices.SortFunc(list, func(a, b choice) int { return strings.Compare(a.Value, b.Value) })
	return list
}

// refuse shows why a form was not taken, and keeps what the person had entered.
func (p *actPage) refuse(form url.Values, err error) {
	p.Refusal = strings.TrimPrefix(err.Error(), api.ErrInvalid.Error()+": ")
	p.Refusal = strings.TrimSuffix(strings.TrimPrefix(p.Refusal, api.ErrNotFound.Error()+": "), ".") + "."
	p.Form = form
	p.CanConfirm = errors.Is(err, api.ErrNamesCustomer)

	isMeant := func(r openRemark) bool { return r.ID == form.Get("of") }
	switch kind := form.Get("kind"); {
	case form.Get("of") != "":
		p.HasLostForm = !slices.ContainsFunc(slices.Concat(p.Updates, p.Pauses), isMeant)
	case kind == api.Silence, kind == api.Maintenance:
		p.Coverages = chooseAgain(p.Coverages, form.Get("services"))
	case kind == api.Announcement:
		p.Domains = chooseAgain(p.Domains, form.Get("services"))
	case kind == api.Update && form.Get("services") != "":
		p.Readerships = chooseAgain(p.Readerships, form.Get("services"))
	case kind == api.Responsible && p.Decision != nil:
		choose(p.Decision.Providers, form.Get("provider"))
		p.Decision.Reason, p.Decision.IsRefused = form.Get("text"), true
	case kind == api.Acknowledged:
		p.HasLostForm = !p.Answer.CanAcknowledge
	case kind == api.FalseAlarm:
		p.HasLostForm = p.Incident == nil || p.Incident.Closed.IsZero() || p.Incident.IsFalseAlarm()
	}
}

func (s *server) showForms(w http.ResponseWriter, r *http.Request) error {
	p, err := s.newActPage(r)
	if err != nil {
		return err
	}
	return renderTemplate(w, http.StatusOK, "act.tmpl", p)
}
