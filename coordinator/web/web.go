// Package web serves a coordinator's status page, public view and JSON API.
// Only remarks change anything, and they need a token or a login. All links are relative, so a proxy may
// put the pages under any path.
package web

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"html/template"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzhttp"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/internal/login"
	"mailquorum/internal/panics"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/probes"
)

// Source is the coordinator. Its methods block to read old incidents from disk, and for up to two
// seconds on the history.
type Source interface {
	Overview() api.Status
	DomainOverview(domain string) api.Status // without services if there is no such domain
	Days(services []string) map[string][]api.Day
	Updates() []api.Remark // the public ones, corrected, oldest first
	IncidentLinks(api.Incident) []notify.Link
	Incidents() []api.Incident             // the open ones, then the recent closed ones
	AllIncidents() ([]api.Incident, error) // in the same order
	Incident(id string) (api.Incident, bool)
	Candidates(incident string) []roster.Provider // whom a person can make responsible for it

	// These have the test messages. Callers share their results. ok is false if the history has not answered yet.
	Traffic(services []string, length time.Duration, until time.Time) (_ api.Traffic, ok bool) // a zero until is now
	IncidentTraffic(api.Incident) (_ api.Traffic, ok bool)
	GroupTraffic(lanes map[string][]string, length time.Duration, until time.Time) (_ api.Traffic, ok bool)
	Message(service string, sent time.Time, id probes.ID) (api.Message, error) // api.ErrNotFound or api.ErrUnavailable
}

// Reports reads the history, and blocks meanwhile. It returns api.ErrNotFound or a disk error.
// With a domain, an answer has nothing of another. "" stands for all.
type Reports interface {
	Report(incident, domain string) (api.Report, error)

	// ListMail is cheap. Callers share the lists, and must not change them.
	ListMail(api.Incident) (_ api.Report, ok bool)

	// SLAContext returns api.ErrMeasuring if ctx ends while it measures past days. That work is not lost.
	SLAContext(ctx context.Context, period api.Period, domain string) ([]api.SLA, error)

	Canaries(incident, domain string) (write func(io.Writer) error, err error) // CSV, which may be large
}

// Options configure Handler. All are optional.
type Options struct {
	Reports Reports
	Write   Write
	Hooks   map[string]http.Handler // webhooks by destination name, served at /hooks/NAME
	Buttons []Button                // the demo's buttons on the status page
	Log     *slog.Logger            // gets the requests with a wrong token, panics, and why ReadStyle fails

	Services   map[string]ServiceInfo // by name
	Support    map[string]string      // how to reach a provider, by its name; not public
	OwnServers map[string]string      // as in wording.Contacts; not public
	Pagers     []string               // the destinations at which people may be able to acknowledge an alert
	LoginURL   string                 // of the same pages with forms; "": this host has no login
	PublicURL  string                 // of the public view, for links in its feed and summary, and for users
	PublicHelp string                 // one line for the readers of the public view
	ByDomain   bool                   // PublicHandler has no view of all domains

	// ReadStyle returns the company's stylesheet for the public view, or fs.ErrNotExist if there is none. It may block.
	ReadStyle func() ([]byte, error)

	// Maintenance returns all maintenance windows, past and planned.
	Maintenance func() []api.Remark

	// HistoryProblem says why parts of the history cannot be read, or returns "". A page asks after its own readings.
	HistoryProblem func() string

	// BugReport returns a ZIP archive about the last period of that length, api.ErrInvalid or a disk error.
	BugReport func(since time.Duration) ([]byte, error)

	// Root is the path of the status page behind a proxy, such as /mail, for links outside the pages.
	Root string

	isListPrivate bool // this port has a view of all domains, but the public one has not
}

// ServiceInfo describes a service to people. Each field may be empty.
type ServiceInfo struct {
	Title  string // public: "Mail from outside"
	Domain string // public: the title or name of its domain
	Users  string // public: who is affected when it fails

	DomainName string // of its domain, in lower case
}

// Write lets holders of the token add remarks, and people who are logged in: see WithUser.
type Write struct {
	Token  secret.Secret
	Remark func(api.Remark) (api.Remark, error)       // returns api.ErrInvalid, api.ErrNotFound or a disk error
	Drill  func(id string) ([]api.DrillResult, error) // returns the results of a remark of kind drill, or api.ErrNotFound
}

// Button is a form that posts to Path.
type Button struct{ Label, Path string }

var (
	//go:embed templates static
	files embed.FS
	//go:embed openapi.json
	openAPI []byte
)

// templates are parsed on first use, so that agents do not pay for them.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(templateFuncs).ParseFS(files, "templates/*"))
})

type server struct {
	Options
	source         Source
	readers, pages workers
	guard          *login.Guard // of the token
}

// Handler returns the handler for all paths.
func Handler(source Source, opt Options) http.Handler {
	opt.Log = cmp.Or(opt.Log, slog.New(slog.DiscardHandler))
	if opt.HistoryProblem == nil {
		opt.HistoryProblem = func() string { return "" }
	}
	s := &server{opt, source, newWorkers(maxReaders), newWorkers(maxPages), login.NewGuard(opt.Log)}
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", s.pages.limit(s.showStatus))
	mux.Handle("GET /incidents/{id...}", s.pages.limit(s.showIncident))
	mux.Handle("GET /messages/{service}/{sent}/{id}", s.pages.limit(s.showMessage))
	mux.Handle("GET /act/{id...}", s.pages.limit(s.showForms))
	mux.Handle("POST /act/{id...}", handler(s.postForm))
	mux.Handle("GET /runbook", s.pages.limit(s.showRunbook))
	mux.HandleFunc("GET /static/{file}", serveStatic)

	opt.PublicURL = cmp.Or(opt.PublicURL, opt.Root+"/public/")
	opt.isListPrivate, opt.ByDomain = opt.ByDomain, false
	public := withHeaders(publicPolicy+noFraming, newPublicMux(source, opt, "private"))
	mux.Handle("GET /public/", http.StripPrefix("/public", public))
	mux.HandleFunc("GET /public", func(w http.ResponseWriter, _ *http.Request) { redirect(w, "public/") })

	if s.Reports != nil {
		mux.Handle("GET /reports/{id...}", s.readers.limit(s.showReport))
		mux.Handle("GET /support/{id...}", s.readers.limit(s.showSupportCase))
		mux.Handle("GET /sla/{month}", s.readers.limit(s.showSLA))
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

	// A browser sends its login along with another site's request too.
	protected := http.NewCrossOriginProtection().Handler(mux)
	return compress(withHeaders(privatePolicy+noFraming, catchPanics(opt.Log, protected)))
}

// catchPanics answers a request whose handler panics with status 500, and logs the stack.
func catchPanics(log *slog.Logger, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := panics.Catch(log, func() error {
			next.ServeHTTP(w, r)
			return nil
		})

		switch hasBegun := w.Header().Get("Content-Type") != ""; {
		case err == nil:
		case hasBegun:
			panic(http.ErrAbortHandler) // the client must not mistake a part for the whole
		case strings.HasPrefix(r.URL.Path, "/api/"):
			writeError(w, http.StatusInternalServerError, err.Error())
		default:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

// compress uses only gzip, because an encoder of zstd takes megabytes.
func compress(h http.Handler) http.Handler {
	wrap, _ := gzhttp.NewWrapper(gzhttp.EnableZstd(false)) // fails only for an invalid option
	return wrap(h)
}

// rootOf returns the relative URL of the status page, as seen from a request. It ends with a slash.
func rootOf(r *http.Request) string {
	return cmp.Or(strings.Repeat("../", strings.Count(r.URL.EscapedPath(), "/")-1), "./")
}

// redirect keeps the location relative. http.Redirect would make it absolute, without a proxy's path.
func redirect(w http.ResponseWriter, location string) {
	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusSeeOther)
}

// The content security policies forbid inline and foreign content. Only the public view may have images in data: URLs,
// for a company's logo.
const (
	basePolicy = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; " +
		"form-action 'self'; base-uri 'none'"

	privatePolicy = basePolicy + "; img-src 'self'"
	publicPolicy  = basePolicy + "; img-src 'self' data:"
	noFraming     = "; frame-ancestors 'none'"
)

// withHeaders sets a content security policy, and forbids caching.
func withHeaders(policy string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin") // with no-referrer, a form's Origin would be null
		h.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}

func serveCSS(css string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", cssType)
		w.Header().Set("Cache-Control", "max-age=300")
		io.WriteString(w, css)
	}
}

const (
	htmlType = "text/html; charset=utf-8"
	cssType  = "text/css; charset=utf-8"
	jsonType = "application/json; charset=utf-8"
)

// renderTurn lets one private page be rendered at a time. That is most of a viewer's cost, so many viewers wait for
// each other, and leave the processor to the monitor.
var renderTurn sync.Mutex

func executeInTurn(w io.Writer, name string, data any) error {
	renderTurn.Lock()
	defer renderTurn.Unlock()
	return templates().ExecuteTemplate(w, name, data)
}

func renderTemplate(w http.ResponseWriter, code int, name string, data any) error {
	var b bytes.Buffer
	if err := executeInTurn(&b, name, data); err != nil {
		return err
	}

	w.Header().Set("Content-Type", htmlType)
	w.WriteHeader(code)
	w.Write(b.Bytes())
	return nil
}
