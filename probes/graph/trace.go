package graph

import (
	"crypto/tls"
	"net"
	"net/http/httptrace"
	"sync"
	"time"

	"mailquorum/probes"
)

// requestState is how far a request has got.
type requestState struct {
	stage      probes.Stage
	stageBegan time.Time
	isWritten  bool // the server may have all of it

	facts  probes.TLSFacts // zero on a kept connection
	egress string
	server string // or the proxy
}

// requestTrace follows one request through the stages resolve, connect, tls and data. It is safe for concurrent
// use: net/http dials on another goroutine, which can outlive the request.
type requestTrace struct {
	mu      sync.Mutex
	state   requestState
	timings []probes.Timing // of the stages passed, until they are taken
}

func newRequestTrace() *requestTrace {
	return &requestTrace{state: requestState{stage: probes.StageConnect, stageBegan: time.Now()}}
}

// hooks calls connected on the request's own goroutine, each time that it has got a connection.
func (t *requestTrace) hooks(connected func(isNew bool)) *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		GetConn: func(string) { // again, if a kept connection was dead
			t.update(func(s *requestState) { *s = requestState{stage: probes.StageConnect, stageBegan: time.Now()} })
		},
		DNSStart: func(httptrace.DNSStartInfo) {
			t.update(func(s *requestState) { s.stage = probes.StageResolve })
		},
		DNSDone: func(info httptrace.DNSDoneInfo) {
			if info.Err == nil {
				t.pass(probes.StageResolve, probes.StageConnect)
			}
		},
		ConnectDone: func(_, address string, err error) {
			if err == nil {
				t.update(func(s *requestState) { s.server = hostOf(address) })
			}
		},
		TLSHandshakeStart: func() { t.pass(probes.StageConnect, probes.StageTLS) },
		TLSHandshakeDone: func(state tls.ConnectionState, err error) {
			t.update(func(s *requestState) { s.facts = probes.DescribeHandshake(state, err) })
		},
		GotConn: func(info httptrace.GotConnInfo) {
			t.pass(probes.StageTLS, probes.StageData)
			t.update(func(s *requestState) {
				s.stage = probes.StageData // a kept connection has passed no stage
				s.egress = hostOf(info.Conn.LocalAddr().String())
				s.server = hostOf(info.Conn.RemoteAddr().String())
			})
			connected(!info.Reused)
		},
		WroteRequest: func(info httptrace.WroteRequestInfo) {
			t.update(func(s *requestState) { s.isWritten = info.Err == nil })
		},
	}
}

func (t *requestTrace) update(change func(*requestState)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.state)
}

// pass ends a stage and begins the next, if the request is at that stage.
func (t *requestTrace) pass(stage, next probes.Stage) {
	t.update(func(s *requestState) {
		if s.stage != stage {
			return
		}
		t.timings = append(t.timings, probes.Timing{Stage: stage, Duration: time.Since(s.stageBegan)})
		s.stage = next
		s.stageBegan = time.Now()
	})
}

func (t *requestTrace) current() requestState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state
}

func (t *requestTrace) takeTimings() []probes.Timing {
	t.mu.Lock()
	defer t.mu.Unlock()
	timings := t.timings
	t.timings = nil
	return timings
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}
