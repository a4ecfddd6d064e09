// Package web serves a coordinator's status page, public view and JSON API.
// Only remarks change anything, and they need a token.
package web

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"html/template"
	"io"
	"net/http"
	"sync"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/internal/secret"
)

// Source is the coordinator. Its methods block to read old incidents from disk, and for up to two
// seconds on the history.
type Source interface {
	Overview() api.Status
	Days() map[string][]api.Day // by service
	IncidentLinks(api.Incident) []notify.Link
	Incidents() []api.Incident             // the open ones, then the recent closed ones
	AllIncidents() ([]api.Incident, error) // in the same order
	Incident(id string) (api.Incident, bool)
}

// Reports reads the history, and blocks meanwhile. It returns api.ErrNotFound or a disk error.
type Reports interface {
	Report(incident string) (api.Report, error)
	ListMail(api.Incident) (_ api.Report, ok bool) // cheap; callers share the lists, and must not change them
	SLA(year int, month time.Month) ([]api.SLA, error)
	Canaries(incident string) (write func(io.Writer) error, err error) // CSV, which may be large
}

// Options configure Handler. All are optional.
type Options struct {
	Reports Reports
	Write   Write
	Hooks   map[string]http.Handler // webhooks by destination name, served at /hooks/NAME
	Buttons []Button                // the demo's buttons on the status page

	Services  map[string]ServiceInfo // by name
	Support   map[string]string      // how to reach a provider, by its name; not public
	PublicURL string                 // of the public view, for links in its feed and summary
	Root      string                 // the path before each link, such as /mail behind a reverse proxy; no final slash
}

// ServiceInfo describes a service to people. Each field may be empty.
type ServiceInfo struct {
	Title  string // public: "Mail from outside"
	Domain string // public: the title or name of its domain
	Users  string // public: who is hit when it fails
}

// Write lets holders of the token add remarks. Without a token, the API is read-only.
type Write struct {
	Token  secret.Secret
	Remark func(api.Remark) (api.Remark, error) // returns api.ErrInvalid, api.ErrNotFound or a disk error
}

// Button is a form that posts to Path.
type Button struct{ Label, Path string }

var (
	//go:embed templates static
	files embed.FS
	//go:embed openapi.json
	openAPI []byte
)

// newTemplates returns templates that are parsed on first use.
func newTemplates(root string) func() *template.Template {
	return sync.OnceValue(func() *template.Template {
		t := template.New("").Funcs(templateFuncs).Funcs(template.FuncMap{"root": func() string { return root }})
		return template.Must(t.ParseFS(files, "templates/*"))
	})
}

// maxReaders limits the requests that read the history at the same time.
const maxReaders = 2

type server struct {
	Options
	source    Source
	slots     chan struct{} // capacity maxReaders
	templates func() *template.Template
}

// Handler returns the handler for all paths.
func Handler(source Source, opt Options) http.Handler {
	s := &server{opt, source, make(chan struct{}, maxReaders), newTemplates(opt.Root)}
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", handler(s.showStatus))
	mux.Handle("GET /incidents/{id...}", handler(s.showIncident))
	mux.HandleFunc("GET /static/{file}", serveStatic)
	opt.PublicURL = cmp.Or(opt.PublicURL, opt.Root+"/public/")
	public := PublicHandler(source, opt)
	mux.Handle("GET /public/", http.StripPrefix("/public", public))
	mux.Handle("GET /api/v2/summary.json", public)
	if s.Reports != nil {
		mux.Handle("GET /reports/{id...}", s.limitConcurrency(s.showReport))
		mux.Handle("GET /sla/{month}", s.limitConcurrency(s.showSLA))
		mux.Handle("GET /paper.css", serveCSS(report.StyleSheet()))
	}
	for _, e := range s.apiEndpoints() {
		mux.Handle(e.method+" "+e.path, e.handle)
	}
	mux.Handle("GET /api/v1/openapi.json", handler(func(w http.ResponseWriter, r *http.Request) error {
		return writeJSON(w, r, json.RawMessage(openAPI))
	}))
	for name, h := range s.Hooks {
		mux.Handle("POST /hooks/"+name, h)
	}
	return withDefaultHeaders(mux)
}

// withDefaultHeaders forbids inline and foreign content, framing and caching.
func withDefaultHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}

func serveCSS(css string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/css; charset=utf-8")
		w.Header().Set("Cache-Control", "max-age=300")
		io.WriteString(w, css)
	}
}

func serveStatic(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "max-age=300")
	http.ServeFileFS(w, r, files, "static/"+r.PathValue("file"))
}

func (s *server) showReport(w http.ResponseWriter, r *http.Request) error {
	facts, err := s.Reports.Report(r.PathValue("id"))
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", htmlType)
	return report.NewIncidentReport(facts).HTML(w, s.Root+"/paper.css")
}

func (s *server) showSLA(w http.ResponseWriter, r *http.Request) error {
	accounts, err := s.readSLA(r)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", htmlType)
	return report.NewSLAReport(r.PathValue("month"), accounts).HTML(w, s.Root+"/paper.css")
}

const htmlType = "text/html; charset=utf-8"

func (s *server) renderTemplate(w http.ResponseWriter, name string, data any) error {
	var b bytes.Buffer
	if err := s.templates().ExecuteTemplate(&b, name, data); err != nil {
		return err
	}
	w.Header().Set("Content-Type", htmlType)
	w.Write(b.Bytes())
	return nil
}
