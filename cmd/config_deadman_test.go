package cmd

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestConfigCheckKnowsWhetherTheDeadManSwitchWasReached(t *testing.T) {
	var isDown atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/planted-right" || isDown.Load() {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer server.Close()

	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.addToFile("dead_man: {every: 1s, allow: [127.0.0.1/32]}\n")
	startWith := func(path string) (stop func() int) {
		h.write("eu/secrets/dead-man", server.URL+path)
		return h.start()
	}

	stop := startWith("/planted-right")
	h.await("config check", "nothing is wrong")
	isDown.Store(true)
	h.await("config check", "404")
	h.want(exitFailure, "config check", "the dead-man switch has not been reached from this host since")
	stop()

	h.Log("another URL has yet to be reached")
	startWith("/planted-wrong")
	h.await("config check", "if the monitor stops: HTTP status 404") // the old URL's 404 shows until the daemon has started
	output := h.want(exitFailure, "config check", "✗ the dead-man switch has never been reached")
	h.wantAbsent(output+h.read("eu/state/dead-man"), "planted")
}
