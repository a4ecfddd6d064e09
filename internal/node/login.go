package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"

	"github.com/goccy/go-yaml"
	"github.com/prometheus/exporter-toolkit/web"
)

// LoginFile is the path of a web configuration of Prometheus, with TLS settings and users
// (https://prometheus.io/docs/prometheus/latest/configuration/https/). It is read again for each request.
type LoginFile string

// Check returns an error unless the file is valid, its certificate can be read, and it lists a user.
func (f LoginFile) Check() error {
	err := web.Validate(string(f))
	if err == nil && len(f.readUsers()) == 0 {
		err = errors.New("want at least one of basic_auth_users")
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
// people who are logged in.
func (f LoginFile) StartHTTP(
	l net.Listener, serve func(w http.ResponseWriter, r *http.Request, user string), log *slog.Logger,
) (stop func()) {
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The toolkit has checked the password, but it admits everybody once the last user is deleted.
		user, _, _ := r.BasicAuth()
		if _, isListed := f.readUsers()[user]; !isListed {
			http.Error(w, "nobody can log in: the web configuration lists no user", http.StatusForbidden)
			return
		}
		serve(w, r, user)
	})

	return startHTTP(h, log, func(srv *http.Server) error {
		return web.Serve(l, srv, &web.FlagConfig{WebConfigFile: new(string(f))}, log)
	})
}
