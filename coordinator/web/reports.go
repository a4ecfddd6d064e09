package web

import (
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/internal/typed"
)

// This file serves the reports, to browsers and through the API. Each but the bug report takes ?domain=NAME.

func (s *server) readReport(r *http.Request) (api.Report, error) {
	return s.Reports.Report(r.PathValue("id"), queriedDomain(r))
}

func (s *server) getReport(w http.ResponseWriter, r *http.Request) error {
	facts, err := s.readReport(r)
	if err != nil {
		return err
	}
	return writeJSON(w, r, facts)
}

func (s *server) showReport(w http.ResponseWriter, r *http.Request) error {
	facts, err := s.readReport(r)
	if err != nil {
		return err
	}
	return showDocument(w, r, report.NewIncidentReport(facts))
}

func (s *server) getSupportCase(w http.ResponseWriter, r *http.Request) error {
	facts, err := s.readReport(r)
	if err != nil {
		return err
	}
	text, err := report.WriteSupportCase(facts, typed.Name(r.FormValue("provider")))
	if err != nil {
		return err
	}

	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, text)
	return nil
}

func (s *server) showSupportCase(w http.ResponseWriter, r *http.Request) error {
	facts, err := s.readReport(r)
	if err != nil {
		return err
	}
	d, err := report.NewSupportPage(facts, typed.Name(r.FormValue("provider")))
	if err != nil {
		return err
	}
	return showDocument(w, r, d)
}

func (s *server) getCanaries(w http.ResponseWriter, r *http.Request) error {
	write, err := s.Reports.Canaries(r.PathValue("id"), queriedDomain(r))
	if err != nil {
		return err
	}

	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	name := strings.TrimSuffix(strings.ReplaceAll(r.PathValue("id"), "/", "-")+"-"+queriedDomain(r), "-")
	w.Header().Set("Content-Disposition",
		mime.FormatMediaType("attachment", map[string]string{"filename": "test-messages-" + name + ".csv"}))
	if write(w) != nil {
		panic(http.ErrAbortHandler) // the client must not mistake a part for the whole
	}
	return nil
}

func (s *server) getBugReport(w http.ResponseWriter, r *http.Request) error {
	if s.BugReport == nil {
		return api.ErrNotFound
	}
	since, err := typed.Duration(r.FormValue("since"))
	if err != nil {
		return fmt.Errorf("%w: since: %v", api.ErrInvalid, err)
	}
	if since <= 0 {
		return fmt.Errorf("%w: since: expected a duration such as 2h", api.ErrInvalid)
	}

	allowLongWork(w)
	archive, err := s.BugReport(since)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/zip")
	w.Write(archive)
	return nil
}

// allowLongWork is for a large report, which can take a busy host longer than the server's usual limit. That stays if
// this fails.
func allowLongWork(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(5 * time.Minute))
}

func (s *server) readSLA(w http.ResponseWriter, r *http.Request) (api.Period, []api.SLA, error) {
	allowLongWork(w)
	period, err := api.ParsePeriod(r.PathValue("month"))
	if err != nil {
		return period, nil, err
	}
	accounts, err := s.Reports.SLAContext(r.Context(), period, queriedDomain(r))
	return period, accounts, err
}

func (s *server) getSLA(w http.ResponseWriter, r *http.Request) error {
	_, accounts, err := s.readSLA(w, r)
	if err != nil {
		return err
	}
	return writeJSON(w, r, accounts)
}

func (s *server) showSLA(w http.ResponseWriter, r *http.Request) error {
	if r.FormValue("period") != "" {
		return choosePeriod(w, r)
	}

	period, accounts, err := s.readSLA(w, r)
	if err != nil {
		return err
	}

	d := report.NewSLAReport(period, accounts)
	d.OfferPeriods(period, queriedDomain(r), time.Now().UTC())
	return showDocument(w, r, d)
}

// choosePeriod answers the form of the SLA report.
func choosePeriod(w http.ResponseWriter, r *http.Request) error {
	period, err := api.ParsePeriod(r.FormValue("period"))
	if err != nil {
		return err
	}
	redirect(w, report.WithDomain("./"+period.String(), queriedDomain(r)))
	return nil
}

func showDocument(w http.ResponseWriter, r *http.Request, d report.Document) error {
	w.Header().Set("Content-Type", htmlType)
	return d.HTML(w, rootOf(r))
}
