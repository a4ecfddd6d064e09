package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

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
	Coverages []choice // what a silence or maintenance can be for
	Pauses    []openRemark

	Domains       []choice // whom an announcement can be for
	Announcements []openRemark

	// These are for the public updates of the incident.
	Draft       string
	Readerships []choice // the affected domains
	Updates     []api.Remark

	// After a refusal, these are the reason and what the person had typed.
	Refusal string
	Form    url.Values
}

// choice is an option of a list.
type choice struct {
	Value, Label string
	IsChosen     bool
}

// openRemark is an announcement, silence or maintenance that a person can end.
type openRemark struct {
	api.Remark
	Coverage string
}

// decisionForm lets a person name the provider that is responsible for an incident.
type decisionForm struct {
	Action    string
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

	form := &decisionForm{Action: root + "act/" + in.ID, Providers: listProviders(candidates)}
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

// Typed returns what a field of the form of that kind held when it was refused.
func (p actPage) Typed(kind, field string) string {
	if p.Form.Get("kind") != kind {
		return ""
	}
	return p.Form.Get(field)
}

func (s *server) newActPage(r *http.Request) (actPage, error) {
	st := s.source.Overview()
	p := actPage{Status: st, frame: newFrame(r, st), LoginURL: s.LoginURL}
	p.Title = "Silence, maintenance and announcements"
	p.Tone = "none"
	domains := st.Domains()

	if id := r.PathValue("id"); id != "" {
		in, ok := s.source.Incident(id)
		if !ok {
			return p, api.ErrNoIncident
		}
		p.Incident = &in
		p.Answer = s.answerIncident(p.frame, st, in)
		p.Draft = draftUpdate(st, in)
		p.Decision = s.newDecisionForm(p.Root, in)
		p.Readerships = listReaderships(domains, in)
		p.Updates = updatesOf(in, s.source.Updates())
		p.Title = p.Answer.Headline
		p.Tone = p.Answer.Tone
	}

	p.Coverages = listCoverages(domains, p.Incident)
	p.Domains = listCoverages(domains, nil)[:len(domains)+1] // without the single directions
	for _, d := range domains {
		if len(domains) == 1 || d.Name == r.URL.Query().Get("domain") {
			p.Domain = d.Name
		}
	}
	if domain := r.URL.Query().Get("domain"); domain != "" {
		choose(p.Domains, domain)
		choose(p.Coverages, domain)
	}

	for _, a := range st.Announcements {
		p.Announcements = append(p.Announcements, openRemark{a, wording.NameCoverage(domains, a)})
	}
	for _, q := range st.Silences {
		if !q.IsFromFile() {
			p.Pauses = append(p.Pauses, openRemark{q, wording.NameCoverage(domains, q)})
		}
	}
	return p, nil
}

// listReaderships returns the domains that an incident has affected, each with those of its services.
func listReaderships(domains []api.Domain, in api.Incident) (list []choice) {
	for _, d := range domains {
		affected := slices.DeleteFunc(slices.Clone(d.Services), func(s api.Service) bool { return !s.IsAffectedBy(in) })
		if len(affected) > 0 {
			list = append(list, choice{Value: strings.Join(serviceNames(affected), " "), Label: d.Name})
		}
	}
	return list
}

// refuse shows why a form was not taken, and keeps what the person had entered.
func (p *actPage) refuse(form url.Values, err error) {
	p.Refusal = strings.TrimPrefix(err.Error(), api.ErrInvalid.Error()+": ")
	p.Form = form

	switch kind := form.Get("kind"); {
	case kind == api.Silence, kind == api.Maintenance:
		choose(p.Coverages, form.Get("services"))
	case kind == api.Announcement:
		choose(p.Domains, form.Get("services"))
	case kind == api.Update:
		choose(p.Readerships, form.Get("services"))
	case kind == api.Responsible && p.Decision != nil:
		choose(p.Decision.Providers, form.Get("provider"))
		p.Decision.Reason = form.Get("text")
	}
}

func (s *server) showForms(w http.ResponseWriter, r *http.Request) error {
	p, err := s.newActPage(r)
	if err != nil {
		return err
	}
	return renderTemplate(w, http.StatusOK, "act.tmpl", p)
}

// postForm adds the remark of a form, and leads to the page that confirms it. Handler has refused requests
// from other sites.
func (s *server) postForm(w http.ResponseWriter, r *http.Request) error {
	p, err := s.newActPage(r)
	if err != nil {
		return err
	}
	if p.User == "" || s.Write.Remark == nil {
		return renderTemplate(w, http.StatusForbidden, "act.tmpl", p)
	}

	r.Body = http.MaxBytesReader(w, r.Body, maxRemark)
	if err := r.ParseForm(); err != nil {
		return fmt.Errorf("%w: reading the form: %w", api.ErrInvalid, err)
	}

	remark, err := parseRemark(r.PostForm, r.PathValue("id"), p.Now)
	if err == nil {
		remark.Author = p.User
		remark, err = s.Write.Remark(remark)
	}

	outcome := wording.FormOutcome(remark)
	switch {
	case errors.Is(err, api.ErrInvalid), errors.Is(err, api.ErrNotFound):
		p.refuse(r.PostForm, err)
		return renderTemplate(w, http.StatusBadRequest, "act.tmpl", p)
	case errors.Is(err, api.ErrNotSaved):
		outcome = wording.NotSaved
	case err != nil:
		return err
	}

	next := p.Root
	if remark.Incident != "" {
		next += "incidents/" + remark.Incident
	}
	redirect(w, next+"?"+url.Values{"done": {outcome}, "id": {remark.ID}}.Encode())
	return nil
}

// parseRemark reads a form of the page of an incident, which may be "". The coordinator checks the result.
func parseRemark(form url.Values, incident string, now time.Time) (r api.Remark, err error) {
	r.Kind = form.Get("kind")
	r.Text = strings.TrimSpace(strings.ReplaceAll(form.Get("text"), "\r\n", "\n"))

	switch r.Kind {
	case api.Silence, api.Maintenance:
		r.Services = strings.Fields(form.Get("services"))
		r.From, r.Until, err = api.ParseSpan(form.Get("from"), form.Get("until"), form.Get("for"), now)
	case api.Announcement:
		r.Services = strings.Fields(form.Get("services"))
	case api.Update:
		r.Incident = incident
		r.Of = form.Get("of")
		r.Services = strings.Fields(form.Get("services"))
	case api.Responsible:
		r.Incident = incident
		r.Provider = form.Get("provider")
	case api.FalseAlarm:
		r.Incident = incident
		r.Withdraws = form.Has("withdraws")
	case api.End:
		r.Of = form.Get("of")
	default:
		r.Incident = incident
		r.Withdraws = form.Has("withdraws")
		r.At, err = api.ParsePast(form.Get("at"), now)
	}
	return r, err
}
