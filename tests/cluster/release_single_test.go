//go:build !race

package cluster

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/setup"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
)

// The kinds of single host that a release saves. Each is the README's first setup.
const (
	withIMAP     = "imap"     // as the README has it
	withGraph    = "graph"    // the domain's mailbox is at Microsoft, and its refresh token changes with each use
	withPostgres = "postgres" // the history is in PostgreSQL
)

const (
	singleRegion = "eu-west"
	singleName   = "single" // of the monitor that keeps its history in PostgreSQL
	pastOutage   = 30 * time.Minute
)

// checkedAt is when `mailquorum check` has last run on a saved single host.
var checkedAt = savedAt.Add(-30 * time.Minute)

// TestSaveAReleaseOnOneHost plays an outage in January on a single host, and saves the host in February, while the alert
// of another outage is open and the gateway holds its mail. By then only the history knows January's test messages.
// TestEachSingleHostCarriesOver starts later versions on these archives.
func TestSaveAReleaseOnOneHost(t *testing.T) {
	if *release == "" {
		t.Skip("it runs once for each release, with -release VERSION")
	}

	for _, kind := range []string{withIMAP, withGraph, withPostgres} {
		t.Run(kind, func(t *testing.T) {
			onSavedDay(t, savedDay, func(b *bubble) {
				s := b.newSingleHost(kind)
				s.setUp()
				s.playPart(0, s.playJanuary)
				time.Sleep(time.Until(savedAt.Add(-time.Hour)))
				s.playPart(1, s.playFebruaryAndSave)
			})
		})
	}
}

// singleHost is a host of one of those kinds, with the servers that only this kind needs.
type singleHost struct {
	*bubble
	kind     string
	tokens   *rotatingTokens
	database string // the URL of a database that was empty at first
}

func (s *singleHost) host() *Host { return s.Hosts[singleRegion] }

// mailboxServers returns the servers of the two test mailboxes.
func (s *singleHost) mailboxServers() []*Server { return []*Server{s.Tenant, s.Outside1} }

// newSingleHost starts the servers for a kind of host, apart from Graph.
func (b *bubble) newSingleHost(kind string) *singleHost {
	s := &singleHost{bubble: b, kind: kind}
	switch kind {
	case withGraph:
		s.tokens = &rotatingTokens{b: b}
		b.must(b.serveHTTPS("login.test", s.tokens))
	case withPostgres:
		s.database = b.createDatabase()
	}
	return s
}

// playPart runs a part of the host's life, counted from 0. Each gets a new stand-in for Graph, because that would poll
// the tenant's server through all the days between them.
func (s *singleHost) playPart(number int, part func()) {
	if s.kind != withGraph {
		part()
		return
	}

	s.must(s.Tenant.EmptyFolder("canary", mailsim.Inbox))
	s.withGraph(func(_ *bubble, g *graphFront) {
		for range number {
			g.ExpireLinks() // of the earlier stand-ins
		}
		s.tokens.authority.Store(&g.root.Authority)
		s.must(os.RemoveAll(s.Laptop.ConfigPath()))
		part()
	})
}

// setUp writes the file. Its secrets are the host's own, so that the daemon binds them to their servers.
func (s *singleHost) setUp() {
	file, _ := readFirstSetup(s.T)
	own := map[string]string{"inside": Password, "room": secrets["room"]}
	switch s.kind {
	case withGraph:
		file = edited(file, "smtp: mail.tenant.test, imap: mail.tenant.test", `provider: microsoft, graph: "https://graph.test", `+
			`oauth: {method: browser, tenant: "https://login.test/t", client_id: `+graphtest.ClientID+"}")
		own["inside"] = "refresh-first"
		s.tokens.setValid(own["inside"])
	case withPostgres:
		file += "name: " + singleName + "\nhistory: {postgres: true}\n"
		own["history"] = s.database
	}

	s.must(os.RemoveAll(s.Laptop.ConfigPath()))
	h := s.NewHost(singleRegion)
	s.Hosts[singleRegion] = h
	s.must(h.WriteConfig(file))
	s.must(os.RemoveAll(h.ConfigPath(config.SecretsDir)))
	s.must(h.WriteSecret(config.SecretsDir, "outside-1", secret.New(Password)))
	for name, value := range own {
		s.must(h.WriteSecret(setup.HostSecretsDir, name, secret.New(value)))
	}
}

func (s *singleHost) playJanuary() {
	s.startAll()
	time.Sleep(30 * time.Minute)
	s.Gateway.Set(mailsim.Hold)
	s.healAfter(pastOutage)
	s.within(time.Hour, "the resolve", func() bool { return len(s.findPosts(resolveMark)) == 1 })
	_, err := s.coordinator(singleRegion).AddRemark(api.Remark{
		Kind: api.Note, Incident: "delivery/mimecast/1", Author: "ann", Text: "case 4711",
	})
	s.must(err)
	time.Sleep(20 * time.Minute)
	s.stopAll()
}

func (s *singleHost) playFebruaryAndSave() {
	s.startAll()
	time.Sleep(time.Until(checkedAt))
	s.host().RecordCheck()
	files := map[string]string{"served.txt": s.describeServedPast(singleRegion)}

	s.Gateway.Set(mailsim.Hold)
	time.Sleep(time.Until(savedAt.Add(-3 * time.Minute)))
	if alerts, resolves := s.findPosts(alertMark), s.findPosts(resolveMark); len(alerts) != 2 || len(resolves) != 1 {
		s.Fatalf("want one alert that is resolved, and one that is open: %q", s.Room.Messages())
	}
	s.readJanuary(singleRegion) // the history then has the messages that are still under way
	s.stopAll()

	files["stored.txt"] = s.describeStoredPast()
	s.addHeldMail(files)
	switch s.kind {
	case withGraph:
		files["refresh-token.txt"] = s.tokens.getValid()
	case withPostgres:
		files["history.sql"] = s.runProgram("pg_dump", "--no-owner", "--no-privileges", s.database)
		s.must(os.Remove(s.host().ConfigPath(setup.HostSecretsDir, "history")))
	}
	s.saveRelease(filepath.Join(s.kind, *release+".zip"), files)
}

// addHeldMail has the gateway deliver what it holds, and adds each message to files as SERVER_UID.eml.
func (s *singleHost) addHeldMail(files map[string]string) {
	stopped := time.Now()
	s.must(s.Heal())
	time.Sleep(time.Minute)

	for _, server := range s.mailboxServers() {
		name := server.Hostname()
		conn, err := s.Network.Dial("reader.test")(s.Context(), "tcp", name+":993")
		s.must(err)
		secure := tls.Client(conn, &tls.Config{RootCAs: s.CA.CertPool(), ServerName: name})
		s.must(secure.Handshake()) // else the client waits for a mutex, which stops virtual time
		client := imapclient.New(secure, nil)
		defer client.Close()
		s.must(client.Login("canary", Password).Wait())
		_, err = client.Select(mailsim.Inbox, nil).Wait()
		s.must(err)

		whole := &imap.FetchOptions{BodySection: []*imap.FetchItemBodySection{{}}}
		for _, d := range server.Deliveries() {
			if !d.At.Before(stopped) {
				mails, err := client.Fetch(imap.UIDSetNum(imap.UID(d.UID)), whole).Collect()
				s.must(err)
				files[fmt.Sprintf("%s_%05d.eml", name, d.UID)] = string(mails[0].BodySection[0].Bytes)
			}
		}
	}
}

// createDatabase returns the URL of an empty database on the server of MAILQUORUM_TEST_POSTGRES.
func (b *bubble) createDatabase() string {
	server := os.Getenv("MAILQUORUM_TEST_POSTGRES")
	if server == "" && *release != "" {
		b.Fatal("set MAILQUORUM_TEST_POSTGRES to the URL of a PostgreSQL user who may create databases")
	}
	if server == "" {
		b.Skip("it needs a PostgreSQL server: make postgres runs it")
	}

	name := "test_" + strings.ToLower(rand.Text())
	b.runProgram("psql", "-c", "CREATE DATABASE "+name, server)
	b.Cleanup(func() { b.runProgram("psql", "-c", "DROP DATABASE "+name+" WITH (FORCE)", server) })

	address, err := url.Parse(server)
	b.must(err)
	address.Path = "/" + name
	return address.String()
}

// runProgram returns the output of a program, which must succeed.
func (b *bubble) runProgram(name string, args ...string) string {
	b.Helper()
	var problems strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		b.Fatalf("%s: %v\n%s", name, err, &problems)
	}
	return string(out)
}

// rotatingTokens is a token endpoint at which only the newest refresh token is valid. Any other fails the test.
type rotatingTokens struct {
	b         *bubble
	authority atomic.Pointer[graphtest.Authority] // issues the access tokens

	mu    sync.Mutex
	valid string
}

func (r *rotatingTokens) setValid(token string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.valid = token
}

func (r *rotatingTokens) getValid() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.valid
}

func (r *rotatingTokens) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	if req.FormValue("refresh_token") != r.valid {
		r.b.Error("the host has not sent its newest refresh token")
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error": "invalid_grant"}`)
		return
	}

	ask := httptest.NewRequest(http.MethodPost, "/token", strings.NewReader(url.Values{
		"grant_type": {"client_credentials"}, "scope": {"https://graph.test/.default"},
		"client_id": {graphtest.ClientID}, "client_secret": {graphtest.ClientSecret},
	}.Encode()))
	ask.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	issued := httptest.NewRecorder()
	r.authority.Load().ServeHTTP(issued, ask)

	answer := map[string]any{}
	if err := json.Unmarshal(issued.Body.Bytes(), &answer); err != nil {
		r.b.Error(err)
	}
	r.valid = "refresh-" + rand.Text()
	answer["refresh_token"] = r.valid
	_ = json.NewEncoder(w).Encode(answer) // the host asks again
}
