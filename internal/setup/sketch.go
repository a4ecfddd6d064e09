package setup

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/goccy/go-yaml"

	"mailquorum/internal/config"
	"mailquorum/internal/secret"
)

// Sketch is a configuration that is not written yet. `mailquorum init` builds one from its answers.
type Sketch struct {
	Host Host

	accounts []string   // lines
	rest     string     // the text after them
	files    Overlay    // that it names
	rotating sync.Mutex // guards files during a check
}

// NewSketch returns an empty sketch of a host's file.
func NewSketch(h Host) *Sketch { return &Sketch{Host: h, files: Overlay{}} }

// AddAccount adds an account, with its fields as FormatFields returns them.
func (s *Sketch) AddAccount(name, fields string) { s.accounts = append(s.accounts, name+": "+fields) }

// AddAccountsOf adds the accounts and files of another sketch.
func (s *Sketch) AddAccountsOf(other *Sketch) {
	s.accounts = append(s.accounts, other.accounts...)
	maps.Copy(s.files, other.files)
}

// AddLine adds a line to the text after the accounts.
func (s *Sketch) AddLine(format string, args ...any) { s.rest += fmt.Sprintf(format+"\n", args...) }

// AddDomain adds the only domain.
func (s *Sketch) AddDomain(name string, d config.Domain) {
	s.AddLine("\ndomains:\n  %s:\n    account: %s", quoteYAML(name), d.Account)
	if len(d.Outside) > 0 {
		s.AddLine("    outside: [%s]", strings.Join(d.Outside, ", "))
	}
	if d.Gateway != "" {
		s.AddLine("    gateway: %s", quoteYAML(d.Gateway))
	}
	if d.Bypass != "" {
		s.AddLine("    bypass: %s", quoteYAML(d.Bypass))
	}
}

// AddFile adds a file beside the configuration.
func (s *Sketch) AddFile(name string, content []byte) { s.files[s.Host.ConfigPath(name)] = content }

// AddSecret adds a secret in config.SecretsDir or HostSecretsDir.
func (s *Sketch) AddSecret(dir, name string, value secret.Secret) {
	s.files[s.Host.ConfigPath(dir, name)] = []byte(value.RevealValue() + "\n")
}

// Text returns the content of the configuration file.
func (s *Sketch) Text() []byte {
	const head = "# The whole monitor. Each secret is a file in secrets/, named after its account or destination.\n" +
		"# After an edit: mailquorum apply. For more: mailquorum config example.\n"
	return []byte(head + "\naccounts:\n  " + strings.Join(s.accounts, "\n  ") + "\n" + s.rest)
}

// Read loads the sketch as the daemon would.
func (s *Sketch) Read(region string) (*Draft, error) {
	files := maps.Clone(s.files)
	files[s.Host.File] = s.Text()
	return s.Host.ReadDraft(region, files)
}

// ReadAccountAlone loads the sketch's last account, with a route to itself.
func (s *Sketch) ReadAccountAlone(name string) (*config.Node, error) {
	alone := &Sketch{Host: s.Host, accounts: s.accounts[len(s.accounts)-1:], files: s.files}
	alone.AddLine("routes: {%s: {from: %[1]s, to: %[1]s}}", name)

	d, err := alone.Read(DefaultRegion())
	if err != nil {
		return nil, err
	}
	return d.Nodes[DefaultRegion()], nil
}

// FindConflict returns a file that exists with other content than the sketch's, or "".
func (s *Sketch) FindConflict() string {
	for _, path := range slices.Sorted(maps.Keys(s.files)) {
		old, err := os.ReadFile(path)
		if err == nil && strings.TrimRight(string(old), "\r\n") != strings.TrimRight(string(s.files[path]), "\r\n") {
			return path
		}
	}
	return ""
}

// Write writes the files, the configuration last, so that an interrupted init can be repeated.
func (s *Sketch) Write() error {
	for _, path := range slices.Sorted(maps.Keys(s.files)) {
		if err := writeSetting(path, s.files[path]); err != nil {
			return err
		}
	}
	return writeSetting(s.Host.File, s.Text())
}

// SketchToken keeps an account's newest refresh token in a sketch, so that Write saves the one that is still
// valid. It implements oauth.Store.
type SketchToken struct {
	Sketch *Sketch
	Name   string // of the account's secret
}

// Lock returns no saved token, because each check starts from the sketch's newest.
func (t SketchToken) Lock(context.Context) (saved secret.Secret, unlock func(), err error) {
	t.Sketch.rotating.Lock()
	return saved, t.Sketch.rotating.Unlock, nil
}

// Save replaces the secret in the sketch.
func (t SketchToken) Save(newest secret.Secret) { t.Sketch.AddSecret(HostSecretsDir, t.Name, newest) }

// FormatFields formats pairs of name and value as a YAML mapping on one line. It skips empty values.
func FormatFields(pairs ...string) string {
	var fields []string
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			fields = append(fields, pair[0]+": "+quoteYAML(pair[1]))
		}
	}
	return "{" + strings.Join(fields, ", ") + "}"
}

var plainYAML = regexp.MustCompile(`^[a-z][\w.@:+-]*\w$`)

// quoteYAML quotes s unless YAML reads it as that text anyway.
func quoteYAML(s string) string {
	var read any
	if plainYAML.MatchString(s) && yaml.Unmarshal([]byte(s), &read) == nil && read == s {
		return s
	}
	return strconv.Quote(s)
}
