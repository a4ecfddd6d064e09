package setup

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"mailquorum/internal/config"
	"mailquorum/internal/replace"
	"mailquorum/internal/secret"
	"mailquorum/internal/typed"
)

// Sketch is a configuration that is not written yet: a new one, or a host's file with a further domain.
type Sketch struct {
	Host Host

	original      string // the file that it adds to; "": it is a new one
	accounts      []entry
	belowAccounts string // comments in a new file
	domain        entry
	receiver      string     // the public name of a new file's host
	rest          string     // the text at the end of a new file
	files         Overlay    // that it names
	rotating      sync.Mutex // guards files during a check
}

// NewSketch returns an empty sketch of a host's file.
func NewSketch(h Host) *Sketch { return &Sketch{Host: h, files: Overlay{}} }

// EditFile returns a sketch that adds accounts and a domain to a host's file, which must be valid.
func EditFile(h Host) (*Sketch, error) {
	original, err := config.ReadBytes(h.File, config.MaxSize)
	return &Sketch{Host: h, files: Overlay{}, original: string(original)}, err
}

// Restart returns an empty sketch that adds to the same text as s.
func (s *Sketch) Restart() *Sketch {
	return &Sketch{Host: s.Host, files: Overlay{}, original: s.original}
}

// Reopen lets the sketch add to the host's file as it is now, instead of as EditFile found it.
func (s *Sketch) Reopen() error {
	now, err := EditFile(s.Host)
	if err == nil {
		s.original = now.original
	}
	return err
}

// AddAccount adds an account.
func (s *Sketch) AddAccount(name string, fields Fields) {
	s.accounts = append(s.accounts, entry{name, fields})
}

// AddAccountsOf adds the accounts and files of another sketch.
func (s *Sketch) AddAccountsOf(other *Sketch) {
	s.accounts = append(s.accounts, other.accounts...)
	maps.Copy(s.files, other.files)
}

// RemoveAccountsOf undoes the last AddAccountsOf.
func (s *Sketch) RemoveAccountsOf(other *Sketch) {
	s.accounts = s.accounts[:len(s.accounts)-len(other.accounts)]
	for path := range other.files {
		delete(s.files, path)
	}
}

// AddLine adds a line at the end of a new file.
func (s *Sketch) AddLine(format string, args ...any) { s.rest += fmt.Sprintf(format+"\n", args...) }

// AddAccountComment adds a comment below the accounts of a new file, indented like them.
func (s *Sketch) AddAccountComment(text string) { s.belowAccounts += "  # " + text + "\n" }

// SetDomain sets the sketch's only domain.
func (s *Sketch) SetDomain(name string, d config.Domain) {
	s.domain = entry{name, slices.Concat(
		NewFields("account", d.Account),
		NewList("mailboxes", d.Mailboxes),
		NewList("outside", d.Outside),
		NewFields("gateway", d.Gateway, "bypass", d.Bypass, "title", d.Title),
	)}
}

// SetReceiver sets the name at which the host of a new file receives mail. It may be "".
func (s *Sketch) SetReceiver(name string) { s.receiver = name }

// AddFile adds a file beside the configuration.
func (s *Sketch) AddFile(name string, content []byte) { s.files[s.Host.ConfigPath(name)] = content }

// AddSecret adds a secret in config.SecretsDir or HostSecretsDir.
func (s *Sketch) AddSecret(dir, name string, value secret.Secret) {
	s.files[s.Host.ConfigPath(dir, name)] = []byte(value.RevealValue() + "\n")
}

// Text returns the content of the configuration file. It fails only for an existing file with an unusual layout.
func (s *Sketch) Text() (string, error) {
	if s.original != "" {
		return s.editedText()
	}

	text := "# This file configures the whole monitor. " +
		"Each secret is a file in secrets/, named after its account or destination.\n" +
		"# After an edit, run `mailquorum apply`. To see more options, run `mailquorum config example`.\n\naccounts:\n"
	for _, account := range s.accounts {
		text += "  " + account.flowStyle() + "\n"
	}
	text += s.belowAccounts
	if s.receiver != "" {
		text += "\n# This host receives the outbound test messages, on port 25.\nreceiver: " +
			NewFields("name", s.receiver).String() + "\n"
	}
	if s.domain.name != "" {
		text += "\ndomains:\n" + s.domain.blockStyle("  ", "  ") + "\n"
	}
	return text + s.rest, nil
}

func (s *Sketch) editedText() (text string, err error) {
	text = s.original
	for _, account := range s.accounts {
		if text, err = addEntry(text, "accounts", account); err != nil {
			return "", fmt.Errorf("%s: %w", s.Host.File, err)
		}
	}

	if text, err = addEntry(text, "domains", s.domain); err != nil {
		return "", fmt.Errorf("%s: %w", s.Host.File, err)
	}
	return text, nil
}

// Read loads the sketch as the daemon would.
func (s *Sketch) Read(region string) (*Draft, error) {
	text, err := s.Text()
	if err != nil {
		return nil, err
	}

	files := maps.Clone(s.files)
	files[s.Host.File] = typed.Text([]byte(text))
	return s.Host.ReadDraft(region, files)
}

// ReadAccountAlone loads the sketch's last account, with a route to itself.
func (s *Sketch) ReadAccountAlone(name string) (*config.Node, error) {
	alone := &Sketch{Host: s.Host, accounts: s.accounts[len(s.accounts)-1:], files: s.files}
	alone.AddLine("routes: {%s: {from: %[1]s, to: %[1]s}}", quoteYAML(name))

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

// Write writes the files, each atomically and the configuration last, so that an interrupted command can be
// repeated. It writes nothing if the file that the sketch adds to has changed since EditFile. It blocks while
// another process writes a sketch there.
func (s *Sketch) Write() error {
	text, err := s.Text()
	if err != nil {
		return err
	}
	return s.writeText(text)
}

// writeText is Write with that text as the configuration file.
func (s *Sketch) writeText(text string) error {
	if s.original != "" {
		dir, err := os.Open(filepath.Dir(s.Host.File))
		if err != nil {
			return err
		}
		defer dir.Close()
		_ = unix.Flock(int(dir.Fd()), unix.LOCK_EX) // without locks, as on some NFS servers, the comparison must do

		if now, err := os.ReadFile(s.Host.File); err != nil || string(now) != s.original {
			return fmt.Errorf("%s has changed in the meantime, so nothing was written: run this command again", s.Host.File)
		}
	}

	for _, path := range slices.Sorted(maps.Keys(s.files)) {
		if err := writeSetting(path, s.files[path]); err != nil {
			return err
		}
	}

	if s.original == "" {
		return writeSetting(s.Host.File, []byte(text))
	}
	if err := replace.Edited(s.Host.File, []byte(text)); err != nil {
		return fmt.Errorf("writing %s: %w", s.Host.File, err)
	}
	return nil
}

// SketchToken keeps an account's newest refresh token in a sketch, so that Write saves the one that is still
// valid. It implements oauth.Store.
type SketchToken struct {
	Sketch *Sketch
	Name   string // of the account's secret
}

// Lock makes the checks of one sketch refresh their tokens one at a time. saved is always empty, because each check
// has already read the newest token from the sketch.
func (t SketchToken) Lock(context.Context) (saved secret.Secret, unlock func(), err error) {
	t.Sketch.rotating.Lock()
	return saved, t.Sketch.rotating.Unlock, nil
}

// Save replaces the secret in the sketch.
func (t SketchToken) Save(newest secret.Secret) { t.Sketch.AddSecret(HostSecretsDir, t.Name, newest) }
