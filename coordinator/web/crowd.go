package web

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/klauspost/compress/gzip"
	"golang.org/x/time/rate"

	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/internal/typed"
)

// A crowd must not slow the coordinator down. So each public document is rendered once for all
// its readers, and a proxy may keep it as long again.
const (
	viewMaxAge = 5 * time.Second
	slaMaxAge  = 5 * time.Minute

	// slaPatience is for how long a stranger's report may measure the days that the background has not reached yet.
	slaPatience = 750 * time.Millisecond

	maxDocuments = 512
)

const notAvailable = "the status is not available: try again in a minute"

// PublicHandler serves only the public views: the view of all domains at /, and each domain's at /domains/NAME/.
// Its links are relative, so a proxy may put it, or one domain's view, under any path. Unlike the public view of
// Handler, other sites may frame and fetch it.
func PublicHandler(source Source, opt Options) http.Handler {
	opt.Log = cmp.Or(opt.Log, slog.New(slog.DiscardHandler))
	views := compress(withHeaders(publicPolicy, catchPanics(opt.Log, newPublicMux(source, opt, "public"))))

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Access-Control-Allow-Origin", "*")
		w.Header().Set("Cross-Origin-Resource-Policy", "cross-origin")
		views.ServeHTTP(w, r)
	})
}

type publicServer struct {
	Options
	source  Source
	caching string // "public" if a proxy may keep the documents, and otherwise "private"

	style         *document // the company's stylesheet
	styleWarnings rate.Sometimes

	mu        sync.Mutex
	documents *simplelru.LRU[[3]string, *document] // by pattern, domain and variant

	views, reports, styles documentKind
}

// documentKind says how old some documents may be, and how many of them are rendered at a time.
type documentKind struct {
	maxAge  time.Duration
	workers workers
}

// document is the newest rendering of one response.
type document struct {
	lock workers // one
	last *rendering
}

func newDocument() *document { return &document{lock: newWorkers(1)} }

// rendering never changes.
type rendering struct {
	at          time.Time
	plain, gzip []byte
	etag        string
	err         error
}

func newPublicMux(source Source, opt Options, caching string) *http.ServeMux {
	s := &publicServer{
		Options: opt,
		source:  source,
		caching: caching,
		style:   newDocument(),
		views:   documentKind{viewMaxAge, newWorkers(maxViews)},
		reports: documentKind{slaMaxAge, newWorkers(1)},
		styles:  documentKind{viewMaxAge, newWorkers(1)},
	}
	s.styleWarnings.Interval = time.Hour
	s.documents, _ = simplelru.NewLRU[[3]string, *document](maxDocuments, nil) // fails only for a size below 1

	const domain = "GET /domains/{domain}"
	roots := []string{domain, "GET "}
	if opt.ByDomain {
		roots = roots[:1]
	}

	mux := http.NewServeMux()
	if opt.ByDomain {
		s.addSignpost(mux)
	}
	for _, root := range roots {
		mux.Handle(root+"/{$}", s.serveView(htmlType, writePage))
		mux.Handle(root+"/feed.atom", s.serveView("application/atom+xml; charset=utf-8", writeFeed))
		mux.Handle(root+"/api/v2/status.json", s.serveView(jsonType, writeStatuspageStatus))
		mux.Handle(root+"/api/v2/summary.json", s.serveView(jsonType, writeStatuspageSummary))
		mux.Handle(root+"/api/v2/components.json", s.serveView(jsonType, writeStatuspageComponents))
		mux.HandleFunc(root+"/public.css", s.serveStyle)
		mux.HandleFunc(root+"/static/{file}", serveStatic)

		// Readers of Statuspage's format make this link from an incident's ID.
		mux.HandleFunc(root+"/incidents/{id}", func(w http.ResponseWriter, _ *http.Request) { redirect(w, "../") })
	}

	mux.HandleFunc(domain, func(w http.ResponseWriter, r *http.Request) {
		redirect(w, "./"+url.PathEscape(r.PathValue("domain"))+"/")
	})
	if opt.Reports != nil {
		mux.HandleFunc(domain+"/sla/{period}", s.serveSLA)
		mux.Handle(domain+"/paper.css", serveCSS(report.StyleSheet()))
	}
	return mux
}

// addSignpost serves, in place of the view of all domains, a page that says where each has its own.
func (s *publicServer) addSignpost(mux *http.ServeMux) {
	page := sync.OnceValue(func() *rendering {
		return render(func(w io.Writer) error {
			return templates().ExecuteTemplate(w, "signpost.tmpl", struct {
				frame
				URL, Help string
			}{frame{Title: "Each domain has its own page", Tone: "none", Site: "Email status", Public: true},
				strings.TrimSuffix(s.PublicURL, "/"), s.PublicHelp})
		})
	})
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { page().send(w, r, htmlType) })
	mux.HandleFunc("GET /public.css", s.serveStyle)
	mux.HandleFunc("GET /static/{file}", serveStatic)

	for _, path := range []string{"/feed.atom", "/api/v2/"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "Each domain has its own feed and JSON, below /domains/NAME/.", http.StatusNotFound)
		})
	}
}

// domainOf returns the domain of a request's path, however it was typed.
func domainOf(r *http.Request) string { return typed.Name(r.PathValue("domain")) }

func writePage(w io.Writer, v publicView) error {
	return templates().ExecuteTemplate(w, "public.tmpl", v)
}

func (s *publicServer) serveView(mediaType string, write func(io.Writer, publicView) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.serve(w, r, "", mediaType, s.views, func(w io.Writer) error {
			v, err := newPublicView(s.source, s.Options, domainOf(r))
			if err != nil {
				return err
			}
			return write(w, v)
		})
	}
}

// serveStyle serves the company's stylesheet, which is empty if there is none.
func (s *publicServer) serveStyle(w http.ResponseWriter, r *http.Request) {
	d, err := s.style.read(r.Context(), s.styles, func(w io.Writer) error {
		if s.ReadStyle == nil {
			return nil
		}

		css, err := s.ReadStyle()
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.styleWarnings.Do(func() { s.Log.Warn("the public view is shown without its stylesheet", "err", err) })
		}
		_, err = w.Write(css)
		return err
	})
	if err != nil {
		http.Error(w, notAvailable, http.StatusServiceUnavailable)
		return
	}

	w.Header().Set("Cache-Control", "no-cache")
	d.send(w, r, cssType)
}

// serveSLA serves the periods of last, this and next year, so that strangers can ask for only a few reports.
func (s *publicServer) serveSLA(w http.ResponseWriter, r *http.Request) {
	domain := domainOf(r)
	period, err := api.ParsePeriod(r.PathValue("period"))
	age := time.Now().Year() - period.Begin.Year()
	if err != nil || age < -1 || age > 1 {
		http.NotFound(w, r)
		return
	}

	s.serve(w, r, fmt.Sprint(period), htmlType, s.reports, func(w io.Writer) error {
		titles := map[string]string{}
		for service, info := range s.Services {
			if cmp.Or(info.DomainName, service) == domain {
				titles[service] = cmp.Or(info.Title, service)
			}
		}

		ctx, cancel := context.WithTimeout(r.Context(), slaPatience)
		defer cancel()
		accounts, err := s.Reports.SLAContext(ctx, period, domain)
		if err != nil {
			return err
		}
		return report.NewPublicSLAReport(period, accounts, titles).HTML(w, "../")
	})
}

// serve sends the document of a request's pattern, domain and variant. It renders one that is too old.
func (s *publicServer) serve(
	w http.ResponseWriter, r *http.Request, variant, mediaType string, kind documentKind, write func(io.Writer) error,
) {
	domain := domainOf(r)
	if domain != "" && !s.hasDomain(domain) { // made-up names must not evict the documents
		http.NotFound(w, r)
		return
	}

	d, err := s.findDocument([3]string{r.Pattern, domain, variant}).read(r.Context(), kind, write)
	switch {
	case errors.Is(err, api.ErrNotFound):
		http.NotFound(w, r)
	case errors.Is(err, api.ErrMeasuring):
		seconds := strconv.Itoa(int(viewMaxAge.Seconds()))
		w.Header().Set("Retry-After", seconds)
		w.Header().Set("Refresh", seconds)
		http.Error(w, "This report is being prepared. The page will show it in a few minutes.", http.StatusServiceUnavailable)
	case err != nil:
		http.Error(w, notAvailable, http.StatusServiceUnavailable)
	default:
		w.Header().Set("Cache-Control", s.caching+", max-age=0, s-maxage="+strconv.Itoa(int(kind.maxAge.Seconds())))
		d.send(w, r, mediaType)
	}
}

func (s *publicServer) hasDomain(name string) bool {
	for service, info := range s.Services {
		if cmp.Or(info.DomainName, service) == name {
			return true
		}
	}
	return false
}

func (s *publicServer) findDocument(key [3]string) *document {
	s.mu.Lock()
	defer s.mu.Unlock()

	d, ok := s.documents.Get(key)
	if !ok {
		d = newDocument()
		s.documents.Add(key, d)
	}
	return d
}

// read returns a rendering that is young enough, or its error. A failure is kept for viewMaxAge at most. If ctx ends
// before the rendering has begun, read returns that error, and leaves the work to the next reader.
func (d *document) read(ctx context.Context, kind documentKind, write func(io.Writer) error) (r *rendering, err error) {
	err = d.lock.run(ctx, func() error {
		if d.isYoungerThan(kind.maxAge) {
			r = d.last
			return r.err
		}

		return kind.workers.run(ctx, func() error {
			r = render(write)
			d.last = r
			return r.err
		})
	})
	return r, err
}

func (d *document) isYoungerThan(maxAge time.Duration) bool {
	if d.last != nil && d.last.err != nil {
		maxAge = viewMaxAge
	}
	return d.last != nil && time.Since(d.last.at) < maxAge
}

func render(write func(io.Writer) error) *rendering {
	var plain, compressed bytes.Buffer
	err := write(&plain)

	z := gzip.NewWriter(&compressed) // writing to a buffer cannot fail
	z.Write(plain.Bytes())
	z.Close()

	return &rendering{
		at:    time.Now(),
		plain: plain.Bytes(),
		gzip:  compressed.Bytes(),
		etag:  fmt.Sprintf(`W/"%.12x"`, sha256.Sum256(plain.Bytes())),
		err:   err,
	}
}

// send answers a request. Compressing for each reader would cost more than all else.
func (d *rendering) send(w http.ResponseWriter, r *http.Request, mediaType string) {
	body := d.plain
	accepted := r.Header.Get("Accept-Encoding")
	if strings.Contains(accepted, "gzip") && !strings.Contains(accepted, "q=") {
		w.Header().Set("Content-Encoding", "gzip")
		body = d.gzip
	}

	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("ETag", d.etag)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
}

// staticFiles are compressed on first use, so that agents do not pay for them.
var staticFiles = sync.OnceValue(func() map[string]*rendering {
	all := map[string]*rendering{}
	entries, _ := files.ReadDir("static") // embedded files can always be read
	for _, e := range entries {
		content, _ := files.ReadFile("static/" + e.Name())
		all[e.Name()] = render(func(w io.Writer) error {
			_, err := w.Write(content)
			return err
		})
	}
	return all
})

func serveStatic(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	file := staticFiles()[name]
	if file == nil {
		http.NotFound(w, r)
		return
	}

	w.Header().Set("Cache-Control", "max-age=300")
	file.send(w, r, cmp.Or(mime.TypeByExtension(path.Ext(name)), "text/plain; charset=utf-8"))
}
