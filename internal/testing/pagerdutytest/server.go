// Package pagerdutytest imitates PagerDuty's Events API v2, with optional faults. Events
// with one dedup key fold into one open alert. A trigger after the resolve opens a new
// alert, and a resolve without an open alert is dropped. Accepted events get status 202,
// and more than 120 calls a minute with one routing key get 429.
//
//	POST   /v2/enqueue         the API
//	POST   /v2/change/enqueue  change events: calls with the action "change"
//	GET    /calls              every call, as JSON ([]Call)
//	GET    /incidents          every alert, as JSON ([]Incident)
//	PUT    /fault              sets the fault (Fault as JSON)
package pagerdutytest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Call is one request to /v2/enqueue.
type Call struct {
	At       time.Time       `json:"at"`
	Action   string          `json:"action"`
	Key      string          `json:"key"`
	Status   int             `json:"status"`           // the answer; 0: the connection was cut or the client gave up
	Accepted bool            `json:"accepted"`         // it took effect, regardless of the status
	Effect   string          `json:"effect,omitempty"` // opened, folded, acknowledged, resolved, dropped, noted, limited
	Payload  json.RawMessage `json:"payload,omitempty"`
	Links    json.RawMessage `json:"links,omitempty"`
	Errors   []string        `json:"errors,omitempty"`

	routingKey [32]byte // its SHA-256, for the rate limit
}

// Incident is one alert, from its trigger to its resolve.
type Incident struct {
	Key          string    `json:"key"`
	Summary      string    `json:"summary"`
	Severity     string    `json:"severity"`
	Source       string    `json:"source"`
	Opened       time.Time `json:"opened"`
	Acknowledged time.Time `json:"acknowledged,omitzero"`
	Resolved     time.Time `json:"resolved,omitzero"`
	Triggers     int       `json:"triggers"` // the first and those folded into it
}

// Open reports whether the alert is open.
func (i Incident) Open() bool { return i.Resolved.IsZero() }

// Fault describes a malfunction of the API. The zero Fault is a healthy API.
type Fault struct {
	Status     int           `json:"status,omitempty"`      // answer this instead of 202
	RetryAfter int           `json:"retry_after,omitempty"` // seconds; 0: no such header
	Accept     bool          `json:"accept,omitempty"`      // the event takes effect despite the fault
	Cut        bool          `json:"cut,omitempty"`         // cut the connection instead of answering
	Hang       time.Duration `json:"hang,omitempty"`        // wait this long (nanoseconds) before answering; a client that gives up ends it
	Times      int           `json:"times,omitempty"`       // ends after so many calls; 0: never
}

// Server is the stand-in: an http.Handler, and an http.RoundTripper for tests
// without a network. Its zero value is ready. It is safe for concurrent use.
type Server struct {
	mu        sync.Mutex
	keys      []string
	fault     Fault
	lag       func() time.Duration
	calls     []Call
	incidents []Incident
}

// Accept restricts the valid routing keys. By default every key is valid.
func (s *Server) Accept(keys ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = keys
}

// SetFault replaces the fault.
func (s *Server) SetFault(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// SetLag delays the effect of each event by lag(), so that events can overtake each other,
// as they can at PagerDuty.
func (s *Server) SetLag(lag func() time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lag = lag
}

// RecordedCalls returns every call so far, oldest first.
func (s *Server) RecordedCalls() []Call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.calls)
}

// Incidents returns every alert so far, oldest first.
func (s *Server) Incidents() []Incident {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.incidents)
}

// ServeHTTP serves the API and the views.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.Method + " " + r.URL.Path {
	case "POST /v2/enqueue", "POST /v2/change/enqueue":
		s.enqueue(w, r)
	case "GET /calls":
		writeJSON(w, s.RecordedCalls())
	case "GET /incidents":
		writeJSON(w, s.Incidents())
	case "PUT /fault":
		var f Fault
		if err := json.NewDecoder(io.LimitReader(r.Body, 4096)).Decode(&f); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.SetFault(f)
		w.WriteHeader(http.StatusNoContent)
	default:
		http.NotFound(w, r)
	}
}

func writeJSON[T any](w http.ResponseWriter, list []T) {
	if list == nil {
		list = []T{}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(list) // fails only if the client disconnected
}

func (s *Server) enqueue(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxEvent+1))
	if err != nil {
		return // the client disconnected
	}

	s.mu.Lock()
	f := s.fault
	if s.fault.Times > 0 {
		s.fault.Times--
		if s.fault.Times == 0 {
			s.fault = Fault{}
		}
	}

	c, answer := s.validateEvent(body, r.URL.Path == "/v2/change/enqueue")
	faulty := f.Cut || f.Status != 0
	lag := time.Duration(0)
	if c.Status == http.StatusAccepted && (!faulty || f.Accept) {
		c.Accepted = true
		if s.lag != nil {
			lag = s.lag()
		}
		if lag == 0 {
			s.apply(&c, body)
		}
	}

	if faulty {
		c.Status = f.Status
		answer = response{Status: "error", Message: "fault of the stand-in", Errors: []string{http.StatusText(f.Status)}}
	}
	if f.Cut {
		c.Status = 0
	}

	s.calls = append(s.calls, c)
	index := len(s.calls) - 1
	if lag > 0 {
		time.AfterFunc(lag, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.apply(&s.calls[index], body)
		})
	}
	s.mu.Unlock()

	if f.Hang > 0 {
		select {
		case <-time.After(f.Hang):
		case <-r.Context().Done():
			s.mu.Lock()
			defer s.mu.Unlock()
			s.calls[index].Status = 0
			return
		}
	}
	if f.Cut {
		panic(http.ErrAbortHandler) // net/http's way to cut a connection
	}

	w.Header().Set("Content-Type", "application/json")
	if f.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(f.RetryAfter))
	}
	w.WriteHeader(c.Status)
	_ = json.NewEncoder(w).Encode(answer) // fails only if the client disconnected
}
