package web

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// postForm adds the remark of a form, and leads to the page that confirms it. Handler has refused requests
// from other sites.
func (s *server) postForm(w http.ResponseWriter, r *http.Request) error {
	r.Body = http.MaxBytesReader(w, r.Body, maxRemark)
	p, err := s.newActPage(r)
	if err != nil {
		return err
	}
	if p.User == "" || s.Write.Remark == nil {
		return renderTemplate(w, http.StatusForbidden, "act.tmpl", p)
	}
	if err := r.ParseForm(); err != nil {
		return fmt.Errorf("%w: reading the form: %w", api.ErrInvalid, err)
	}

	remark, err := parseRemark(r.PostForm, r.PathValue("id"), p.Now)
	if err == nil {
		remark.Author = p.User
		remark.FormID = formID(r.PostForm, p.User, r.PathValue("id"))
		remark, err = s.Write.Remark(remark)
	}

	outcome := wording.FormOutcome(remark)
	switch {
	case errors.Is(err, api.ErrNotFound) && r.PostForm.Get("kind") == api.End: // from a page that was left open
		outcome = wording.AlreadyEnded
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
	query := url.Values{"done": {outcome}, "id": {remark.ID}}
	if remark.Incident != "" && p.PageDomain != "" { // so that the next update is for the same readers
		query.Set("domain", p.PageDomain)
	}
	redirect(w, next+"?"+query.Encode())
	return nil
}

// formID returns the same ID at all hosts for a form that is sent twice, or "" if it has no token. A form that is loaded
// anew has another token, and one that is changed has other values.
func formID(form url.Values, user, incident string) string {
	if form.Get("token") == "" {
		return ""
	}
	return fmt.Sprintf("%.12x", sha256.Sum256(fmt.Appendf(nil, "%q %q %s", user, incident, form.Encode())))
}

// parseRemark reads a form of the page of an incident, which may be "". The coordinator checks the result.
func parseRemark(form url.Values, incident string, now time.Time) (r api.Remark, err error) {
	r.Kind = form.Get("kind")
	r.Text = strings.TrimSpace(strings.ReplaceAll(form.Get("text"), "\r\n", "\n"))
	r.AreNamesChecked = r.IsPublicText() && form.Has("confirm")

	switch r.Kind {
	case api.Silence, api.Maintenance:
		r.Services = strings.Fields(form.Get("services"))
		r.Of = form.Get("of")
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

// confirmForm says what the form that led to a page has done. It returns "" if none did.
func (s *server) confirmForm(r *http.Request, st api.Status) string {
	done, id := r.URL.Query().Get("done"), r.URL.Query().Get("id")
	text := wording.Confirmations[done]
	if text == "" {
		return ""
	}

	for _, q := range st.Silences {
		if q.ID == id {
			format := func(t time.Time) string { return formatMinute(t, st.Now) }
			text += " " + describePause(st.Domains(), q, st.Now) + wording.LongerPause(st, q, format)
		}
	}
	for _, written := range slices.Concat(st.Announcements, s.source.Updates()) {
		if written.ID == id {
			text += " It is for the users of " + wording.NameReaders(st.Domains(), written) + "."
		}
	}
	return text
}
