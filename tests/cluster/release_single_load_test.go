//go:build !race

package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"mailquorum/agent/journal"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/api"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// A single host is upgraded while an alert is open and the gateway holds its test messages. It must serve the same past,
// keep its keys and the bindings of its secrets, send no second alert, and recognize the held mail when that arrives.
func TestEachSingleHostCarriesOver(t *testing.T) {
	for _, kind := range []string{withIMAP, withGraph, withPostgres} {
		paths, _ := filepath.Glob(filepath.Join("testdata", "releases", kind, "*.zip"))
		if len(paths) == 0 {
			t.Fatalf("no host with %s is saved", kind)
		}

		for _, path := range paths {
			t.Run(kind+"/"+filepath.Base(path), func(t *testing.T) {
				onSavedDay(t, savedAt, func(b *bubble) {
					s := b.newSingleHost(kind)
					s.playPart(2, func() {
						s.load(path)
						s.wantCarriedOver()
					})
				})
			})
		}
	}
}

// load puts the host and its servers into the state in which the release has left them.
func (s *singleHost) load(path string) {
	s.loadRelease(path)
	s.Gateway.Set(mailsim.Hold)

	switch s.kind {
	case withGraph:
		s.tokens.setValid(s.readSaved("refresh-token.txt"))
	case withPostgres:
		s.runProgram("psql", "-v", "ON_ERROR_STOP=1", "-f", filepath.Join(s.opt.Dir, "history.sql"), s.database)
		s.must(s.host().WriteSecret(setup.HostSecretsDir, "history", secret.New(s.database)))
	}

	// The inboxes go on with their UIDs, so that the host's saved places in them still hold.
	for _, server := range s.mailboxServers() {
		_, uid, _ := strings.Cut(strings.TrimSuffix(s.listHeldMail(server)[0], ".eml"), "_")
		next, err := strconv.Atoi(uid)
		s.must(err)
		for range next - 1 {
			s.must(server.Put("canary", mailsim.Inbox, []byte("Subject: deleted\r\n\r\n")))
		}
		s.must(server.EmptyFolder("canary", mailsim.Inbox))
	}
}

func (s *singleHost) wantCarriedOver() {
	kept := s.readLastingFiles()
	s.wantAsSaved("stored.txt", s.describeStoredPast())
	if got := s.host().LastCheck(); !got.Equal(checkedAt) {
		s.Errorf("the last check was at %v, want %v", got, checkedAt)
	}

	findUndecodable := s.watchDecoding()
	s.startAll()
	time.Sleep(10 * time.Minute)
	s.wantAsSaved("served.txt", s.describeServedPast(singleRegion))
	s.wantPastOutage()
	if len(s.findPosts(resolveMark)) > 0 || !s.state(api.Down, Inbound, Outbound)() {
		s.Errorf("the outage has ended while the gateway holds all mail: %q\n%s", s.Room.Messages(), s.drawVotes())
	}

	held := s.deliverHeldMail()
	s.must(s.Heal())
	s.within(time.Hour, "the resolve", func() bool { return len(s.findPosts(resolveMark)) > 0 })
	time.Sleep(5 * time.Minute)
	if len(s.findPosts(alertMark)) != 0 || len(s.findPosts(resolveMark)) != 1 {
		s.Errorf("want no new alert, and one resolve: %q", s.Room.Messages())
	}

	s.stopAll()
	s.wantArrived(held)
	for _, problem := range findUndecodable() {
		s.Error(problem)
	}
	if diff := gocmp.Diff(kept, s.readLastingFiles()); diff != "" {
		s.Errorf("files that must not change (-the release +this version):\n%s", diff)
	}
}

func (b *bubble) readSaved(name string) string {
	b.Helper()
	content, err := os.ReadFile(filepath.Join(b.opt.Dir, name))
	b.must(err)
	return string(content)
}

// readLastingFiles returns the files that an upgrade must not change. A single host rewrites a binding that it words
// differently. A host of a cluster would refuse to use that secret.
func (s *singleHost) readLastingFiles() map[string]string {
	files := map[string]string{}
	for _, name := range []string{"node.key", "token", "worked", "bound/inside", "bound/room"} {
		files[name] = s.readSaved(filepath.Join(singleRegion, "state", name))
	}
	return files
}

// wantPastOutage allows for the minutes between two test messages, because the downtime is measured anew.
func (s *singleHost) wantPastOutage() {
	down := map[string]time.Duration{}
	for _, account := range s.readJanuary(singleRegion) {
		down[account.Service] = time.Duration(account.Down) * time.Minute
	}
	for _, service := range []string{Inbound, Outbound} {
		if (down[service] - pastOutage).Abs() > 10*time.Minute {
			s.Errorf("%s was down for %v in January, want about %v", service, down[service], pastOutage)
		}
	}
}

// listHeldMail returns the names of the saved messages for a server's mailbox, in the order of their UIDs.
func (s *singleHost) listHeldMail(server *Server) (names []string) {
	paths, _ := filepath.Glob(filepath.Join(s.opt.Dir, server.Hostname()+"_*.eml"))
	if len(paths) == 0 {
		s.Fatalf("no mail for %s is saved", server.Hostname())
	}
	for _, path := range paths {
		names = append(names, filepath.Base(path))
	}
	return names
}

// deliverHeldMail puts the messages that the release has sent into their mailboxes, and returns them.
func (s *singleHost) deliverHeldMail() (held []string) {
	for _, server := range s.mailboxServers() {
		for _, name := range s.listHeldMail(server) {
			held = append(held, s.readSaved(name))
			s.must(server.Put("canary", mailsim.Inbox, []byte(held[len(held)-1])))
		}
	}
	return held
}

// wantArrived fails the test unless the journal has the arrival of each test message among the held mail. The other
// messages have tested an address, and are not in the journal.
func (s *singleHost) wantArrived(held []string) {
	j, err := journal.Open(s.host().StatePath("agent.db"))
	s.must(err)
	defer j.Close()

	arrived := map[string]int{}
	s.must(j.All(time.Time{}, savedAt, func(c probes.Canary) {
		switch {
		case c.MessageID == "" || !slices.ContainsFunc(held, func(mail string) bool { return strings.Contains(mail, c.MessageID) }):
		case c.Outcome.HasArrived():
			arrived[c.Service]++
		default:
			s.Errorf("a message of the release is in its mailbox, but the journal has %s", describeMessage(c))
		}
	}))
	if arrived[Inbound] == 0 || arrived[Outbound] == 0 {
		s.Errorf("of %d held messages, these have arrived: %v; want some in each direction", len(held), arrived)
	}
}

// A host works on without a state or a record that it cannot decode, so the tests of the archives must look for those.
func TestWhatCannotBeDecodedFailsAnArchive(t *testing.T) {
	onSavedDay(t, savedAt, func(b *bubble) {
		b.loadRelease(filepath.Join("testdata", "releases", withIMAP, "0.9.2.zip"))
		h := b.Hosts[singleRegion]

		j, err := journal.Open(h.StatePath("agent.db"))
		b.must(err)
		b.must(j.SaveLearned(map[string][]byte{"journal/expired": []byte("[]")}))
		b.must(j.Close())

		records := []string{"incident/planted", "remark/planted", "terms/planted", "unknown/planted"}
		past := b.openSavedHistory(h)
		for _, key := range records {
			b.must(past.PutRecord(history.Record{Key: key, Rank: []byte{1}, Body: []byte("[]")}))
		}
		b.must(past.Close())

		findUndecodable := b.watchDecoding()
		b.startAll()
		time.Sleep(5 * time.Minute)
		b.stopAll()

		found := strings.Join(findUndecodable(), "\n")
		for _, key := range append(records, "journal/expired") {
			if !strings.Contains(found, key) {
				b.Errorf("%s is not among the problems:\n%s", key, found)
			}
		}
	})
}

// undecodableInLog matches the lines in which a daemon says that it does without something that was stored.
var undecodableInLog = regexp.MustCompile(`(?im)^.*"level":"(warn|error)".*(invalid|damaged|decod|unmarshal|cannot load).*$`)

// watchDecoding reads what the stopped hosts have stored and would skip in silence, and from now on keeps their log. Call
// the result once they have run and stopped again. It returns all that could not be decoded.
func (b *bubble) watchDecoding() (findUndecodable func() []string) {
	var problems []string
	for region, h := range b.Hosts {
		for _, err := range b.decodeStored(h) {
			problems = append(problems, region+" cannot decode "+err.Error())
		}
	}

	log := &keptLog{also: b.opt.Log}
	b.opt.Log = log
	return func() []string { return append(problems, undecodableInLog.FindAllString(log.text.String(), -1)...) }
}

// decodeStored decodes each record of a stopped host's history, each notification of its store, and its pings.
func (b *bubble) decodeStored(h *Host) (errs []error) {
	note := func(what string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", what, err))
		}
	}

	past := b.openSavedHistory(h)
	defer past.Close()
	ranks, err := past.ListRanks()
	b.must(err)
	for key := range ranks {
		record, err := past.ReadRecord(key)
		b.must(err)
		note(key, decodeRecord(key, record.Body))
	}

	st, err := store.Open(h.StatePath("coordinator.db"), slog.New(slog.DiscardHandler))
	b.must(err)
	defer st.Close()
	for _, j := range st.ListJobs(true) {
		note("a notification about "+j.Alert.Key(), json.Unmarshal(j.Event, new(notify.Event)))
	}

	if pings, err := os.ReadFile(h.StatePath("dead-man")); err == nil {
		note("dead-man", json.Unmarshal(pings, new(setup.Pings)))
	}
	return errs
}

// decodeRecord returns an error for a record of the history that a coordinator would skip.
func decodeRecord(key string, body []byte) (err error) {
	var found string
	kind, id, _ := strings.Cut(key, "/")
	switch kind {
	case "incident":
		var in api.Incident
		if err = api.UnmarshalStored(body, &in); !in.Closed.IsZero() {
			found = in.ID
		}
	case "remark":
		var remark store.Remark
		err = api.UnmarshalStored(body, &remark)
		found = remark.ID
	case "terms":
		_, err = new(terms.Pool).Decode(body)
		return err
	}

	if err == nil && found != id {
		return fmt.Errorf("it is no %s that this version knows", kind)
	}
	return err
}

// keptLog keeps the log of several daemons.
type keptLog struct {
	mu   sync.Mutex
	text strings.Builder
	also io.Writer // may be nil
}

func (l *keptLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.also != nil {
		_, _ = l.also.Write(p) // it is only shown
	}
	return l.text.Write(p)
}
