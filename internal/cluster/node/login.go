package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"

	"github.com/goccy/go-yaml"
	"github.com/prometheus/exporter-toolkit/web"

	"mailquorum/internal/login"
)

// LoginFile is the path of a web configuration of Prometheus, with TLS settings and users
// (https://prometheus.io/docs/prometheus/latest/configuration/https/). It is read again for each request.
type LoginFile string

// Check returns an error unless the file is valid, its certificate can be read, and it lists a user.
func (f LoginFile) Check() error {
	err := web.Validate(string(f))
	if err == nil && len(f.readUsers()) == 0 {
		err = errors.New("expected at least one of basic_auth_users")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f, err)
	}
	return nil
}

// readUsers returns the password hashes by name, or none after an error.
func (f LoginFile) readUsers() map[string]string {
	var file struct {
		Users map[string]string `yaml:"basic_auth_users"`
	}
	text, err := os.ReadFile(string(f))
	if err != nil || yaml.Unmarshal(text, &file) != nil {
		return nil
	}
	return file.Users
}

// StartHTTP is the package's StartHTTP with the file's TLS and login. serve gets only the requests of
// people who are logged in. Failed logins are slowed down and logged.
func (f LoginFile) StartHTTP(
	l net.Listener, serve func(w http.ResponseWriter, r *http.Request, user string), log *slog.Logger,
) (stop func()) {
	markVerified := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		*r.Context().Value(verifiedKey{}).(*bool) = true
	})

	return startHTTP(l, markVerified, log, func(srv *http.Server) error {
		// The toolkit wraps the handler in its check of the password, and the guard must come before that.
		// The server calls BaseContext once in between, before it accepts a connection.
		srv.BaseContext = func(net.Listener) context.Context {
			checked := &loginHandler{file: f, toolkit: srv.Handler, guard: login.NewGuard(log), serve: serve}
			srv.Handler = limitBody(keepFromOtherSites(checked))
			return context.Background()
		}
		return web.Serve(l, srv, &web.FlagConfig{WebConfigFile: new(string(f))}, log)
	})
}

// verifiedKey is the context key of a *bool, which is set if the toolkit lets the request pass.
type verifiedKey struct{}

// loginHandler has the toolkit check a request's password when the guard gives it a turn.
type loginHandler struct {
	file    LoginFile
	toolkit http.Handler // answers only the requests that it refuses
	guard   *login.Guard
	serve   func(w http.ResponseWriter, r *http.Request, user string)
}

func (h *loginHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	user, _, hasPassword := r.BasicAuth()
	verify := func() bool { return h.verify(w, r, user) }
	if !hasPassword { // a browser asks without one first
		verify()
		return
	}

	describe := func() string {
		if _, isListed := h.file.readUsers()[user]; isListed {
			return user
		}
		return "an unknown user"
	}
	switch err := h.guard.Check(r, verify, describe); {
	case err == nil:
		h.serve(w, r, user)
	case errors.Is(err, login.ErrBusy):
		w.Header().Set("Retry-After", login.RetryAfter)
		http.Error(w, err.Error(), http.StatusTooManyRequests)
	}
}

// verify reports whether the request has a user's password. If not, it answers the request.
func (h *loginHandler) verify(w http.ResponseWriter, r *http.Request, user string) (isVerified bool) {
	h.toolkit.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), verifiedKey{}, &isVerified)))
	if !isVerified {
		return false
	}

	// The toolkit admits everybody once the last user is deleted.
	_, isListed := h.file.readUsers()[user]
	if !isListed {
		http.Error(w, "nobody can log in: the web configuration lists no user", http.StatusForbidden)
	}
	return isListed
}
