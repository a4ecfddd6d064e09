package agent

import (
	"encoding/json"
	"fmt"
	"net/http"

	"mailquorum/internal/decision/vote"
	"mailquorum/probes/receiver"
)

// RouteView is the state of a route, as /debug/routes shows it.
type RouteView struct {
	Route   string    `json:"route"`
	Service string    `json:"service"`
	Newest  vote.Vote `json:"newest"` // how its newest canary has fared, or why its mailbox cannot be read
	Pending int       `json:"pending"`
	Oldest  float64   `json:"oldest_pending_seconds"`
}

// checkReady returns nil if every mailbox has been read that does not rest, and the journal is writable.
func (a *Agent) checkReady() error {
	for _, m := range a.mailboxes {
		if !m.mayRest() && m.lastScan.Load() == 0 {
			return fmt.Errorf("mailbox %s has not been read yet", m.name)
		}
	}
	if err := a.journal.Writable(); err != nil {
		return fmt.Errorf("test messages are not journalled: %w", err)
	}
	return nil
}

// Handler serves /debug/routes and /debug/controls (JSON), and /debug/transcript/ROUTE (text: the
// dialogues of the last failure and of an awaited canary). If this host receives mail, it also serves receiver.Path.
func (a *Agent) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /debug/routes", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(a.RouteViews())
	})
	mux.HandleFunc("GET /debug/controls", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(a.controls.newestRound())
	})
	mux.HandleFunc("GET /debug/transcript/{route}", a.serveTranscript)
	for _, m := range a.mailboxes {
		if r, ok := m.Reader.(*receiver.Receiver); ok {
			mux.Handle("GET "+receiver.Path, r)
		}
	}
	return mux
}

// RouteViews returns the present view of every route.
func (a *Agent) RouteViews() []RouteView {
	out := make([]RouteView, 0, len(a.routes))
	for _, r := range a.routes {
		n, oldest := r.pending()
		out = append(out, RouteView{r.Name, r.Service, r.status().Newest, n, oldest.Seconds()})
	}
	return out
}
