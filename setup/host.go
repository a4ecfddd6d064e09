// Package setup turns the configuration file into signed versions, and brings them to the hosts.
//
//	sketch.go      a first file, before it is written
//	edit.go        adds to a file, and keeps its layout; remove.go takes a domain out of it
//	draft.go       reads the file with its secrets, as each region would
//	plan.go        derives the next version from the last
//	apply.go       shows the difference (diff.go), signs, and waits for all hosts
//	invite.go      the same with invitations; admit.go admits their hosts
//	cluster.go     the signer's calls to the coordinators, and their answers
//	invitation.go  an invitation, and how a host joins with it
//	host.go        a host's directories: its key, and the versions that it knows
//	statedir.go    reads and writes the state directory without following links out of it
//	refresh.go     the newest refresh tokens, which the daemon and the commands share
//	secrets.go     what a host runs: the secrets of a version, and its own
//	faults.go      what is wrong with a host's permissions and links
//	pings.go       whether a host has reached its dead-man switch
//	pagers.go      the pagers that a host has alerted, which outlast an edit
//	worked.go      which directions of mail have worked
//	network.go     finds a mail server's port, and this host's address
//
// A monitor of one host signs with that host's key, and trusts its file. A host of a cluster ignores
// the file, and trusts the key that signed its invitation.
package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
)

// SystemDir is the configuration directory that the package creates.
const SystemDir = "/etc/mailquorum"

// The entries of the configuration directory, beside the file and config.SecretsDir. Only root writes there.
const (
	HostSecretsDir = "host-secrets" // this host's own secrets
	CommandsDir    = "commands"     // the programs of destinations
	LoginFile      = "web.yml"      // TLS and users for http.login_listen
	StyleFile      = "public.css"   // gives the public view the company's look
	SigningKeyFile = "signing.key"  // only where people run apply
	AppliedFile    = "applied"      // beside the signing key: the last version that it signed here
)

// The entries of the state directory, beside the databases.
const (
	NodeKeyFile    = "node.key"   // never leaves the host
	tokenFile      = "token"      // the default of the secret api-token
	invitationFile = "invitation" // makes this a host of a cluster, and names the signer that it trusts
	newestFile     = "newest"     // the newest version that the host knows
	runningFile    = "running"    // the last version that started
	checkedFile    = "checked"    // when `mailquorum check` last began, in RFC 3339
	reloadFile     = "reload"     // a change of its content asks the daemon to reload
	reloadedFile   = "reloaded"   // the last of those requests that the daemon has answered
	pingsFile      = "dead-man"   // how the pings of the dead-man switch fare
	pagersFile     = "pagers"     // the pagers that may have an alert of this host, sealed to its key
	workedFile     = "worked"     // the directions of mail that have worked, and so are no longer being set up
	boundDir       = "bound"      // for each own secret, the servers that it is bound to
)

// Host locates the files of this host.
type Host struct {
	File   string              // the configuration file, which need not exist; ConfigPath is its directory
	State  string              // the state directory
	Getenv func(string) string // finds own secrets and systemd's credentials; nil: none

	// Speed becomes the roster.Timing.Speed of the versions that this host signs. Only tests set it.
	Speed int
}

// SpeedVariable is the environment variable from which NewHost takes Host.Speed, for tests of real processes.
const SpeedVariable = "MAILQUORUM_TEST_SPEED"

// NewHost returns the host of a configuration file. Its state is in $STATE_DIRECTORY, which systemd sets;
// else in /var/lib/mailquorum for a file in SystemDir; else in state beside the file.
func NewHost(file string) Host {
	state, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":") // a list
	h := Host{File: file, Getenv: os.Getenv}
	h.Speed, _ = strconv.Atoi(os.Getenv(SpeedVariable))
	if h.IsSystem() {
		state = cmp.Or(state, "/var/lib/mailquorum")
	}
	h.State = cmp.Or(state, h.ConfigPath("state"))
	return h
}

// DefaultFile returns the configuration file of all commands, which need not exist. It never prefers
// another user's file in the working directory, because its directory can hold programs to run.
func DefaultFile() string {
	if file := os.Getenv("MAILQUORUM_CONFIG"); file != "" {
		return file
	}

	var local unix.Stat_t
	exists := unix.Lstat(config.FileName, &local) == nil
	isOurs := exists && int(local.Uid) == os.Geteuid()
	hasNowhereElse := !exists && unix.Access(SystemDir, unix.X_OK) != nil
	if isOurs || hasNowhereElse {
		return config.FileName
	}
	return filepath.Join(SystemDir, config.FileName)
}

// IsSystemDirClosed reports whether SystemDir exists, and this user may not look into it.
func IsSystemDirClosed() bool {
	_, err := os.Stat(filepath.Join(SystemDir, config.FileName))
	return errors.Is(err, fs.ErrPermission)
}

// IsSystem reports whether the configuration directory is SystemDir.
func (h Host) IsSystem() bool {
	abs, err := filepath.Abs(h.File)
	return err == nil && filepath.Dir(abs) == SystemDir
}

// ConfigPath returns a path in the configuration directory.
func (h Host) ConfigPath(names ...string) string {
	return filepath.Join(filepath.Dir(h.File), filepath.Join(names...))
}

// StatePath returns a path in the state directory.
func (h Host) StatePath(name string) string { return h.stateDir().path(name) }

// OpenState opens a file of the state directory for reading. It follows no link that leaves that directory.
func (h Host) OpenState(name string) (*os.File, error) { return h.stateDir().open(name) }

func (h Host) stateDir() stateDir { return stateDir(h.State) }

func (h Host) getenv(name string) string {
	if h.Getenv == nil {
		return ""
	}
	return h.Getenv(name)
}

// State is what a host remembers. Each field is zero until it exists.
type State struct {
	Key        roster.PrivateKey
	Invitation *Invitation    // nil: the host is alone
	Newest     *bundle.Bundle // that the trusted key has signed
	Running    *bundle.Bundle // the last that started; an earlier key may have signed it
}

// ReadState reads the state directory, which need not exist. It skips a damaged version, which peers
// will send again.
func (h Host) ReadState() (s State, err error) {
	key, err := h.stateDir().read(NodeKeyFile)
	if err == nil {
		s.Key, err = roster.ParsePrivateKey(key)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, fmt.Errorf("reading this host's key: %w", err)
	}

	s.Invitation, err = h.stateDir().readInvitation()
	if err != nil {
		return s, err
	}

	trusted := s.Key.Public()
	if s.Invitation != nil {
		s.Newest = s.Invitation.Bundle
		trusted = s.Newest.Signer
	}

	s.Running = h.stateDir().readBundle(runningFile)
	for _, b := range []*bundle.Bundle{h.stateDir().readBundle(newestFile), s.Running} {
		if b.IsSignedBy(trusted) {
			s.Newest = bundle.Newer(s.Newest, b)
		}
	}
	return s, nil
}

// IsRunning reports whether a daemon has one of the host's databases open. It is false if that cannot be told.
func (h Host) IsRunning() bool {
	locks, _ := filepath.Glob(h.StatePath("*.db.lock"))
	return slices.ContainsFunc(locks, func(path string) bool {
		f, err := h.stateDir().open(filepath.Base(path))
		if err != nil {
			return false
		}
		defer f.Close()
		return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
	})
}

// HasOnlyJoined reports whether the host is in a cluster whose file is elsewhere.
func (h Host) HasOnlyJoined(s State) bool {
	_, err := os.Stat(h.File)
	return s.Invitation != nil && errors.Is(err, fs.ErrNotExist)
}

// Self returns the host's entry in a version, and the key that this lists: the host's own, or else that
// of its invitation. It returns false if the version, which may be nil, lists neither.
func (s State) Self(b *bundle.Bundle) (roster.Node, roster.PrivateKey, bool) {
	keys := []roster.PrivateKey{s.Key}
	if s.Invitation != nil {
		keys = append(keys, s.Invitation.Key)
	}

	for _, key := range keys {
		if b == nil || key.IsZero() {
			continue
		}
		for _, n := range b.Roster.Nodes {
			if n.Has(key.Public()) {
				return n, key, true
			}
		}
	}
	return roster.Node{}, roster.PrivateKey{}, false
}

// KeyOf reports whether this machine is the host of a region, and returns the key with which its daemon runs.
// The key is zero if it has none yet, or if it cannot be read. Any machine is the host of a file without a cluster.
func (h Host) KeyOf(n *config.Node) (key roster.PrivateKey, isHost bool) {
	s, err := h.ReadState()
	if err != nil {
		return key, n.File.IsAlone()
	}
	if n.File.IsAlone() {
		return s.Key, true
	}

	self, key, isListed := s.Self(s.Newest)
	if !isListed || self.Name != n.Name {
		return roster.PrivateKey{}, false
	}
	return key, true
}

// CreateKey gives a host without a key one, and a token for its API.
func (h Host) CreateKey(s *State) error {
	if !s.Key.IsZero() {
		return nil
	}

	key := roster.GenerateKey()
	if err := h.stateDir().write(tokenFile, []byte(rand.Text()+"\n")); err != nil {
		return err
	}
	if err := h.stateDir().write(NodeKeyFile, key.Encode()); err != nil {
		return err
	}

	s.Key = key
	return nil
}

// Token returns the token that CreateKey has made, or an empty one if it cannot be read.
func (h Host) Token() secret.Secret {
	token, _ := h.stateDir().read(tokenFile)
	return secret.New(strings.TrimSpace(string(token)))
}

// SaveNewest saves the newest version that the host knows.
func (h Host) SaveNewest(b *bundle.Bundle) error { return h.stateDir().saveBundle(newestFile, b) }

// SaveRunning saves the version that has started, to which the host returns if it cannot run a later one.
func (h Host) SaveRunning(b *bundle.Bundle) error { return h.stateDir().saveBundle(runningFile, b) }

// RecordCheck tells this host's daemon that a check begins. A check deletes its test messages, and the daemon would
// take that for another mail program. It does nothing on a host that has never run, and a failure costs the check
// nothing.
func (h Host) RecordCheck() {
	if _, err := os.Stat(h.StatePath(NodeKeyFile)); err == nil {
		_ = h.stateDir().write(checkedFile, []byte(time.Now().UTC().Format(time.RFC3339)))
	}
}

// LastCheck returns the time of the last RecordCheck, or zero.
func (h Host) LastCheck() time.Time {
	content, _ := h.stateDir().read(checkedFile)
	at, _ := time.Parse(time.RFC3339, string(content))
	return at
}

// RequestReload makes this host's daemon reload within seconds, if it runs. See IsReloadPending.
func (h Host) RequestReload() error { return h.stateDir().write(reloadFile, []byte(rand.Text())) }

// AnswerReload records that the daemon has served a ReloadRequest: it has restarted, or refused to.
func (h Host) AnswerReload(request string) error {
	if answered, _ := h.stateDir().read(reloadedFile); string(answered) == request {
		return nil
	}
	return h.stateDir().write(reloadedFile, []byte(request))
}

// IsReloadPending reports whether the daemon has yet to answer the last RequestReload.
func (h Host) IsReloadPending() bool {
	answered, _ := h.stateDir().read(reloadedFile)
	return string(answered) != h.ReloadRequest()
}

// ReloadRequest returns a text that changes with each RequestReload.
func (h Host) ReloadRequest() string {
	content, _ := h.stateDir().read(reloadFile)
	return string(content)
}

// DefaultRegion returns the name of a region that nobody has named: that of its host.
func DefaultRegion() string {
	host, _ := os.Hostname()
	host, _, _ = strings.Cut(host, ".")
	return cmp.Or(config.NameFrom(host), "local")
}
