package web

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/coordinator/verdict"
	"mailquorum/internal/api"
)

// publicView is all that strangers may learn. The public page, the feed and the summary see
// nothing else. It must never hold a struct of package api, whose fields may grow.
type publicView struct {
	frame
	URL         string // ends with a slash
	State       api.State
	Starting    bool
	NotWatched  []string
	Services    []publicService
	Incidents   []publicIncident // the open ones first
	Maintenance []publicMaintenance
}

type publicService struct {
	ID, Name       string
	State          api.State // Up, Unknown, Degraded, Recovering or Down
	Since          time.Time
	Latency, Usual time.Duration
	Chart          *latencyChart
	Days           daysChart
}

type publicIncident struct {
	ID, Headline, Mail, Loss  string
	Services, Users           []string // the services' IDs, and who is hit
	Outage, Lasts             bool
	Onset, Recovering, Closed time.Time
	Updates                   []publicUpdate // newest first
}

type publicUpdate struct {
	At           time.Time
	Status, Text string // the status is Statuspage's
}

type publicMaintenance struct {
	ID, Name          string
	Made, From, Until time.Time
}

// publicUpdates lists the events that are public. Their own texts are not.
var publicUpdates = map[api.EventKind]publicUpdate{
	api.EventOpened:     {Status: "investigating", Text: "Our test mails confirm the trouble."},
	api.EventReturned:   {Status: "investigating", Text: "The trouble is back."},
	api.EventReopened:   {Status: "investigating", Text: "The trouble is back."},
	api.EventRaised:     {Text: "The trouble is now an outage."},
	api.EventLowered:    {Text: "Mail arrives again, but late."},
	api.Answered:        {Text: "Our team is working on it."},
	api.Acknowledged:    {Text: "The mail provider has confirmed the trouble."},
	api.EventRecovering: {Status: "monitoring", Text: "Mail flows again."},
	api.EventClosed:     {Status: "resolved", Text: "The incident is over."},
}

// publicStates hides trouble that no quorum has confirmed, and the monitor's own.
var publicStates = map[api.State]api.State{api.Suspected: api.Up, api.Regional: api.Up, api.Blind: api.Unknown}

func newPublicView(source Source, opt Options) publicView {
	days, st, incidents := source.Days(), source.Overview(), source.Incidents()
	v := publicView{URL: strings.TrimSuffix(opt.PublicURL, "/") + "/", Starting: st.Starting, NotWatched: st.NotWatched}
	names := map[api.State][]string{}
	for _, s := range st.Services {
		p := publicService{
			ID: s.Name, Name: cmp.Or(opt.Services[s.Name].Title, s.Name), State: cmp.Or(publicStates[s.State], s.State),
			Since: s.Since, Latency: s.Latency, Usual: s.Usual, Days: drawDays(days[s.Name], false),
			Chart: drawLatency(s.Name, []api.Region{{Name: "median", Flow: s.Flow}}, incidents, st.Now),
		}
		v.Services, names[p.State] = append(v.Services, p), append(names[p.State], p.Name)
	}
	v.State = urgency[slices.IndexFunc(urgency, func(s api.State) bool { return names[s] != nil || s == api.Up })]
	v.frame = frame{Title: publicHeadline(v.State, names[v.State]), Tone: stateLooks[v.State].Tone, Cluster: st.Cluster, Now: st.Now, Refresh: 10, Public: true}
	if v.State == api.Up && len(v.NotWatched) > 0 {
		v.Title += asFarAsWatched
	}

	for _, in := range incidents {
		if in.IsDelivery() && len(v.Incidents) < maxPublicIncidents {
			v.Incidents = append(v.Incidents, newPublicIncident(st, st.WithRecovery(in), opt.Services))
		}
	}
	for _, q := range st.Quiet {
		if q.Kind == api.Maintenance {
			var titles []string
			for _, service := range q.ListServices() {
				titles = append(titles, cmp.Or(opt.Services[service].Title, service))
			}

			id := cmp.Or(q.ListServices()...) + q.From.UTC().Format("20060102T150405")
			name := "Maintenance: " + cmp.Or(strings.Join(titles, ", "), "all services")
			v.Maintenance = append(v.Maintenance, publicMaintenance{id, name, q.Made, q.From, q.Until})
		}
	}
	return v
}

const maxPublicIncidents = 20

func publicHeadline(state api.State, names []string) string {
	switch {
	case state == api.Up:
		return "Mail works"
	case state == api.Unknown:
		return "No current measurements for " + verdict.Names(names)
	case len(names) > 1:
		return verdict.Names(names) + " are " + stateLooks[state].Text
	}
	return names[0] + " is " + stateLooks[state].Text
}

// publicTitle names no party of a domain's path. A suspect may be innocent, and an outside provider
// only lends us an account.
func publicTitle(st api.Status, in api.Incident, about map[string]ServiceInfo) string {
	hasPath := slices.ContainsFunc(st.Services, func(s api.Service) bool { return s.Path != nil && slices.Contains(in.Services, s.Name) })
	if !hasPath && len(in.Suspects) == 0 {
		return in.Headline()
	}

	services, predicate := in.TitleParts()
	var titles []string
	for _, name := range services {
		titles = append(titles, cmp.Or(about[name].Title, name))
	}
	if len(titles) > 1 {
		predicate = strings.NewReplacer("is ", "are ", "was ", "were ").Replace(predicate)
	}
	return verdict.Names(titles) + " " + predicate
}

func newPublicIncident(st api.Status, in api.Incident, about map[string]ServiceInfo) publicIncident {
	p := publicIncident{
		ID: strings.ReplaceAll(in.ID, "/", "-"), Headline: publicTitle(st, in, about), Mail: in.MailSummary(), Loss: describeLoss(in),
		Services: in.Services, Outage: in.WorstLevel() == api.LevelOutage, Onset: in.Onset, Recovering: in.Recovering, Closed: in.Closed,
		Lasts: in.State == api.IncidentOpen, Users: describeUsers(in, about), Updates: []publicUpdate{{in.Onset, "investigating", "The trouble begins."}},
	}
	for _, e := range in.Milestones() {
		if u, ok := publicUpdates[e.What]; ok {
			p.Updates = slices.Insert(p.Updates, 0, publicUpdate{e.At, cmp.Or(u.Status, p.Updates[0].Status), u.Text})
		}
	}
	return p
}

// PublicHandler serves only the public view: the page at /, /feed.atom and /api/v2/summary.json.
// Its links are relative, so a proxy may put it under any path.
func PublicHandler(source Source, opt Options) http.Handler {
	view := func() publicView { return newPublicView(source, opt) }
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", servePublic(htmlType, view, func(w io.Writer, v publicView) error { return templates().ExecuteTemplate(w, "public.tmpl", v) }))
	mux.Handle("GET /feed.atom", servePublic("application/atom+xml; charset=utf-8", view, writeFeed))
	mux.Handle("GET /api/v2/summary.json", servePublic("application/json; charset=utf-8", view, writeSummary))
	mux.HandleFunc("GET /static/{file}", serveStatic)
	return withDefaultHeaders(mux)
}

// servePublic renders at most once a second, so that a crowd cannot slow the coordinator down.
func servePublic(mediaType string, view func() publicView, write func(io.Writer, publicView) error) http.HandlerFunc {
	var mu sync.Mutex
	var rendered time.Time
	var body []byte
	var err error
	render := func() ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(rendered) >= time.Second {
			var b bytes.Buffer
			err = write(&b, view())
			body, rendered = b.Bytes(), time.Now()
		}
		return body, err
	}
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Access-Control-Allow-Origin", "*") // for status widgets on other sites
		body, err := render()
		if err != nil {
			http.Error(w, "the status is not available: try again in a minute", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", mediaType)
		w.Write(body)
	}
}
