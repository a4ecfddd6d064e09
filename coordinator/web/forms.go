package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"mailquorum/internal/api"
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

	// These are for the public updates of the incident.
	Draft       string
	Readerships []readership
	Updates     []api.Remark

	// After a refusal, these are the reason and what the person had typed.
	Refusal string
	Form    url.Values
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
	p := actPage{Status: st, frame: newFrame(r, st)}
	p.Title = "Silence and maintenance"
	p.Tone = "none"

	if id := r.PathValue("id"); id != "" {
		in, ok := s.source.Incident(id)
		if !ok {
			return p, api.ErrNoIncident
		}
		p.Incident = &in
		p.Answer = s.answerIncident(p.frame, st, in)
		p.Draft = draftUpdate(st, in)
		p.Readerships = listReaderships(st, in)
		p.Updates = updatesOf(in, s.source.Updates())
		p.Title = p.Answer.Headline
		p.Tone = p.Answer.Tone
	}
	return p, nil
}

func (s *server) showForms(w http.ResponseWriter, r *http.Request) error {
	p, err := s.newActPage(r)
	if err != nil {
		return err
	}
	return renderTemplate(w, http.StatusOK, "act.tmpl", p)
}

// postForm adds the remark of a form, and leads to the page that shows it. Handler has refused requests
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
		_, err = s.Write.Remark(remark)
	}

	switch {
	case errors.Is(err, api.ErrInvalid), errors.Is(err, api.ErrNotFound):
		p.Refusal = strings.TrimPrefix(err.Error(), api.ErrInvalid.Error()+": ")
		p.Form = r.PostForm
		return renderTemplate(w, http.StatusBadRequest, "act.tmpl", p)
	case err != nil:
		return err
	case remark.Incident != "":
		redirect(w, p.Root+"incidents/"+remark.Incident)
	default:
		redirect(w, p.Root)
	}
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
	case api.Update:
		r.Incident = incident
		r.Of = form.Get("of")
		r.Services = strings.Fields(form.Get("services"))
	case api.End:
		r.Of = form.Get("of")
	default:
		r.Incident = incident
		r.At, err = api.ParsePast(form.Get("at"), now)
	}
	return r, err
}
