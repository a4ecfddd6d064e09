//go:build !race

// The race detector can crash on a mesh in virtual time (golang/go#78156).

package daemon

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/probes"
	"mailquorum/setup"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
	"mailquorum/tests/fake/testnet"
)

func TestMain(m *testing.M) {
	testnet.ReadyDNS() // for the controls
	os.Exit(m.Run())
}

// resolver knows the hosts of a network, and nothing else.
type resolver struct{ *memnet.Network }

func (r resolver) LookupHost(_ context.Context, host string) ([]string, error) {
	return []string{r.IP(host).String()}, nil
}

func (resolver) LookupMX(context.Context, string) ([]*net.MX, error) { return nil, net.ErrClosed }

// site runs a daemon on a network of its own, in virtual time.
type site struct {
	*testing.T
	Options
	net *memnet.Network
	hup chan os.Signal
	log diary

	mu    sync.Mutex
	parts Parts // of the last start
}

func newSite(t *testing.T, text string) *site {
	s := &site{T: t, net: memnet.NewNetwork(), hup: make(chan os.Signal, 1)}
	s.Options = Options{Host: newHost(t, text), Region: "eu", Stderr: &s.log, Reload: s.hup}
	s.Network = Network{Listen: s.net.Listen, Dial: s.net.Dial("eu"), Resolver: resolver{s.net}}
	s.Hooks.Started = func(p Parts) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.parts = p
	}
	t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's timers run out
	return s
}

func (s *site) current() Parts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parts
}

// start runs the daemon until stop is called, which returns its error.
func (s *site) start() (stop func() error) {
	ctx, cancel := context.WithCancel(s.Context())
	done := make(chan error, 1)
	go func() { done <- Run(ctx, s.Options) }()
	advance(s.T, 1)

	return func() error {
		cancel()
		return <-done
	}
}

func (s *site) reload(text string) {
	writeFile(s.Host.File, text)
	s.hup <- syscall.SIGHUP
	advance(s.T, 30)
}

// wantAlert fails unless the daemon serves each of the parts at a path.
func (s *site) wantAlert(path string, parts ...string) {
	s.Helper()
	w := httptest.NewRecorder()
	s.current().Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1:9310"+path, nil))
	for _, part := range parts {
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), part) {
			s.Errorf("%s lacks %q: %d\n%.3000s", path, part, w.Code, w.Body)
		}
	}
}

// One node counts the vote of its own agent.
func TestRunBothJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, titledFile("Post")+"http: {public_listen: \"eu:80\"}\n")
		p := must(mailsim.StartProvider(mailsim.ProviderConfig{Listen: s.net.Listen, SMTPS: "mail.provider.test:465", IMAPS: "mail.provider.test:993",
			Users: []mailsim.User{{Name: "a", Password: "planted-password"}}}))
		defer p.Close()
		s.Network.RootCAs = p.RootCAs()
		defer s.start()()
		advance(t, 200)

		s.wantAlert("/-/ready", "")
		s.wantAlert("/debug/routes", "")
		s.wantAlert("/metrics", "mailquorum_canaries_sent_total", "mailquorum_service_state")
		if status := s.current().Coordinator.Status(); status.Services[0].State != api.Up || !strings.Contains(s.log.String(), "ready: enough regions vote") {
			t.Errorf("not up: %+v\n%s", status, &s.log)
		}

		visitor := http.Client{Transport: &http.Transport{DialContext: s.net.Dial("visitor"), DisableKeepAlives: true}}
		for path, want := range map[string]int{"/feed.atom": http.StatusOK, "/api/v1/status": http.StatusNotFound} {
			resp := must(visitor.Get("http://eu" + path))
			resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("the public listener answers %s with %s", path, resp.Status)
			}
		}
	})
}

func TestARefusedReloadShowsUntilAGoodOne(t *testing.T) {
	for reason, bad := range map[string]string{
		"the secret room is missing": "destinations: {room: {type: slack}}\n",
		"opening http.public_listen": "http: {public_listen: \"eu:80\"}\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, titledFile("first"))
			defer must(s.net.Listen("eu:80")).Close()
			defer s.start()()
			s.wantAlert("/metrics", "\nmailquorum_config_reload_failed 0\n", "\nmailquorum_config_version 1\n")

			s.reload(titledFile("first") + bad)
			s.wantAlert("/metrics", "\nmailquorum_config_reload_failed 1\n", "\nmailquorum_config_version 1\n")
			s.wantAlert("/api/v1/status", reason)
			s.wantAlert(RegionsPath, reason)

			s.reload(titledFile("second"))
			s.wantAlert("/metrics", "\nmailquorum_config_reload_failed 0\n", "\nmailquorum_config_version 2\n")
			if n := s.current().Coordinator.Status().Nodes[0]; n.ConfigRefusal != "" || n.ConfigVersion != 2 {
				t.Errorf("after a good reload: %+v", n)
			}
		})
	}
}

// A disk was full, and a reload ended the coordinator. Its unsaved decisions were lost.
func TestReloadKeepsWhatIsNotOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, titledFile("first"))
		wantRemark := func(when string) {
			t.Helper()
			if remarks := s.current().Store.ListRemarks(); len(remarks) != 1 {
				t.Errorf("%s: %d remarks are known, want 1\n%s", when, len(remarks), &s.log)
			}
		}
		stop := s.start()

		database := s.Host.StatePath("coordinator.db")
		must(0, errors.Join(os.Remove(database), os.Remove(database+".lock"), os.Mkdir(database+".lock", 0o700))) // none can be there
		remark := store.Remark{Remark: api.Remark{ID: "r", Kind: api.Note, At: time.Now()}, Raw: []byte("x")}
		if err := s.current().Store.Commit(store.Change{Remark: &remark}); err == nil {
			t.Error("it is on disk")
		}
		s.reload(titledFile("second"))
		s.wantAlert("/metrics", "\nmailquorum_config_version 2\n")
		wantRemark("after the reload")

		must(0, os.Remove(database+".lock"))
		advance(t, 60)
		must(0, stop())
		defer s.start()()
		wantRemark("after a restart")
	})
}

// Opening the history checks it, which reads up to a gigabyte.
func TestAReloadOpensTheHistoryOnlyIfItWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, titledFile("first"))
		defer s.start()()
		first := s.current().History

		s.reload(titledFile("second"))
		s.wantAlert("/metrics", "\nmailquorum_config_version 2\n")
		if s.current().History != first || first.Check() != nil {
			t.Error("the history was closed")
		}

		path := s.Host.StatePath(HistoryFile)
		must(0, os.WriteFile(path+".new", []byte(strings.Repeat("damage", 1000)), 0o600))
		must(0, os.Rename(path+".new", path))
		s.reload(titledFile("third"))
		s.wantAlert("/metrics", "\nmailquorum_config_version 3\n")
		if h := s.current().History; h.DamageError() == nil || h.Writable() != nil {
			t.Errorf("the history was not opened again: %v", h.Writable())
		}
	})
}

// meetDamage has a query meet damage in the history.
func (s *site) meetDamage() {
	path := s.Host.StatePath(HistoryFile)
	sound := must(os.ReadFile(path))
	must(0, os.WriteFile(path, bytes.Repeat([]byte{0xaa}, len(sound)), 0o600))
	h := s.current().History
	h.DB().SetMaxIdleConns(0) // empties the caches
	if _, _, err := h.Mark("eu"); err == nil || !strings.Contains(err.Error(), "is repairing its history") {
		s.Errorf("the error does not say what happens next: %v", err)
	}
	must(0, os.WriteFile(path, sound, 0o600)) // a check finds nothing, as in a file that is too large for it
}

func TestDamageOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, titledFile("first"))
		must(0, s.start()()) // the stop moves all rows from the write-ahead log into the file
		stop := s.start()

		s.meetDamage()
		must(0, stop())
		must(os.Stat(s.Host.StatePath(HistoryFile + ".damaged")))
	})
}

func TestADamagedHistoryIsReplacedWhileTheNodeRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, titledFile("first"))
		must(0, s.start()())
		defer s.start()()
		before := s.current().Coordinator

		s.meetDamage()
		advance(t, 30)

		s.wantAlert("/metrics", "\nmailquorum_database_damaged 1\n")
		if s.current().Coordinator != before {
			t.Error("the node was restarted, which keeps it from alerting for a while")
		}
		if err := s.current().History.Check(); err != nil {
			t.Error(err)
		}
	})
}

// A database of another release once made the unit start its daemon twice a second for ever.
func TestADatabaseOfAnotherRelease(t *testing.T) {
	for _, file := range []string{"coordinator.db", "history.db", JournalFile} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, titledFile("first"))
			must(0, s.Host.CreateKey(&setup.State{}))
			db := must(sql.Open("sqlite", s.Host.StatePath(file)))
			must(db.Exec("PRAGMA user_version = 1000"))
			db.Close()

			err := s.start()()
			if !errors.As(err, new(PermanentError)) || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "move the file away") {
				t.Errorf("%s: ended with %v", file, err)
			}
		})
	}
}

// Each case is at the edge of what some part accepts. The check may refuse it, unless it is marked as good.
func TestWhatTheCheckPassesRuns(t *testing.T) {
	const servers = "smtp: mail.test, imap: mail.test"
	key := graphtest.NewKey(time.Now().Add(time.Hour))
	type example struct {
		account, route, rest, secret string
		isGood                       bool
	}

	for name, c := range map[string]example{
		"plain":                  {isGood: true},
		"shortest times":         {rest: "interval: 1s\ndeadline: 10s", isGood: true},
		"longest times":          {rest: "interval: 1000h\ndeadline: 10000h"},
		"IPv6":                   {account: `smtp: "[2001:db8::1]:465", imap: "2001:db8::1"`},
		"zone":                   {account: `smtp: "[fe80::1%eth0]:465", imap: mail.test`},
		"odd host":               {account: "smtp: _mail.test., imap: -mail-.test"},
		"odd smtp host":          {account: "smtp: -mail-.test, imap: mail.test"},
		"no TLS":                 {account: "smtp: localhost, imap: localhost, smtp_tls: plain, imap_tls: plain", isGood: true},
		"mechanism":              {account: servers + ", mechanism: login, reuse: true", isGood: true},
		"hello":                  {account: servers + `, hello: "[IPv6:2001:db8::1]"`},
		"folders":                {account: servers + `, folders: [inbox, INBOX, ""]`},
		"empty folder":           {account: servers + `, folders: [""]`},
		"folder with a line end": {account: servers + `, junk: "a\nb", keep: 168h`},
		"odd password":           {secret: "a\x01b \xff"},
		"mx":                     {route: "mx: example.test", isGood: true},
		"mx as an address":       {route: `mx: "192.0.2.1"`},
		"mx with a dot":          {route: "mx: example.test."},
		"mx with underscore":     {route: "mx: _a.example.test"},
		"tags":                   {route: `recipient: "a+{tag}@provider.test", return_path: "a+{tag}@provider.test"`, isGood: true},
		"tagged sender":          {route: `sender: "a+{tag}@provider.test"`},
		"tag in the domain":      {route: `recipient: "a@{tag}.provider.test"`},
		"long tagged address":    {route: `recipient: "` + strings.Repeat("a", 55) + `+{tag}@provider.test"`},
		"foreign return path":    {route: "return_path: b@elsewhere.test"},
		"sender's domain":        {route: `sender: "a@[192.0.2.1]"`},
		"graph":                  {account: "provider: microsoft, oauth: {method: secret, client_id: a}", isGood: true},
		"graph with a tag":       {account: "provider: microsoft, oauth: {method: secret, client_id: a}", route: `return_path: "a+{tag}@provider.test"`},
		"graph and mx":           {account: "provider: microsoft, oauth: {method: secret, client_id: a}", route: "mx: example.test"},
		"certificate":            {account: "provider: microsoft, oauth: {method: key, client_id: a}", secret: key.PEM(), isGood: true},
		"certificate elsewhere":  {account: servers + ", oauth: {method: key, client_id: a, endpoint: https://login.test}", secret: key.PEM()},
		"service account":        {account: "provider: google, oauth: {method: key}", secret: key.JSON("https://login.test/token"), isGood: true},
		"service account, http":  {account: "provider: google, oauth: {method: key}", secret: key.JSON("http://login.test/token")},
		"service account, none":  {account: "provider: google, oauth: {method: key}", secret: key.JSON("")},
		"browser":                {account: "provider: google, oauth: {method: browser, client_id: a}", isGood: true},
		"controls of one host":   {rest: `controls: ["dns://192.0.2.1", "tls://192.0.2.1", "https://192.0.2.1"]`},
		"controls of one name":   {rest: `controls: ["https://a.test/` + strings.Repeat("a", 40) + `1", "https://a.test/` + strings.Repeat("a", 40) + `2"]`},
		"many controls":          {rest: "controls: [dns://a" + strings.Join(strings.Split("bcdefghijklmnopqrstuvwxyz", ""), ".test, dns://") + ".test]"},
		"pagerduty":              {rest: "destinations: {key: {type: pagerduty}}", isGood: true},
		"slack":                  {rest: "destinations: {url: {type: slack}}", isGood: true},
		"teams":                  {rest: "destinations: {url: {type: teams}}", isGood: true},
		"webhook":                {rest: "destinations: {url: {type: webhook, allow: [10.0.0.0/8]}}", isGood: true},
		"command":                {rest: "destinations: {siren: {type: command}}", isGood: true},
		"alertmanager":           {rest: "destinations: {a: {type: alertmanager, urls: [https://a.test, https://a.test]}}"},
		"fallbacks in a circle":  {rest: "destinations: {key: {type: pagerduty, fallback: url}, url: {type: slack, fallback: key}}\nalerts: {page: [key]}"},
		"no alerts":              {rest: "destinations: {key: {type: pagerduty}}\nalerts: {}"},
		"dead man":               {rest: "dead_man: {every: 1s}", isGood: true},
		"dead man, never":        {rest: "dead_man: {every: 0s}"},
		"sla":                    {rest: "providers: {mail.test: {sla: {like: google, granularity: 0s, share: 100, shortest: 1000h}}}"},
		"maintenance":            {route: `maintenance: [{from: "1999-12-31 00:00", until: "2000-01-02 00:00"}]`, isGood: true},
		"one port twice":         {rest: `http: {listen: "localhost:80", public_listen: "127.0.0.1:80"}`},
	} {
		t.Run(name, func(t *testing.T) {
			text := "accounts: {inside: {username: a@provider.test, " + cmp.Or(c.account, servers) + "}}\n" +
				"routes: {mail: {from: inside, to: inside, " + c.route + "}}\n" + c.rest + "\n"
			secrets := map[string]string{"inside": cmp.Or(c.secret, "password")}
			wantRun(t, text, secrets, c.isGood)
		})
	}

	t.Run("example", func(t *testing.T) {
		alone, _, _ := strings.Cut(config.Example, "\nregions:")
		alone += "\nreceiver: {name: mon1.example.net}\n"
		wantRun(t, alone, map[string]string{"relay": "a", "on-call": strings.Repeat("k", 32), "room": "https://chat.test/"}, true)
	})
}

// wantRun fails if the daemon does not start with a file that passes as in `mailquorum config check`.
func wantRun(t *testing.T, text string, secrets map[string]string, isGood bool) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, text)
		secrets["key"] = strings.Repeat("k", 32)
		secrets["url"] = "https://hook.test/path"
		secrets["dead-man"] = "https://hook.test/path"
		for name, value := range secrets {
			writeFile(s.Host.ConfigPath(config.SecretsDir, name), value)
		}
		writeFile(s.Host.ConfigPath(setup.CommandsDir, "siren"), "#!/bin/sh\n")

		d, err := s.Host.ReadDraft("eu", nil)
		if err == nil {
			err = d.CheckPlan(setup.State{})
		}
		if err != nil && isGood {
			t.Fatal(err)
		} else if err != nil {
			t.Log(err)
			return
		}

		routes, _, _ := Prober{}.Build(d.Nodes["eu"], func(config.NodeRoute) bool { return true })
		for _, r := range routes {
			r.Submit.To = strings.ReplaceAll(r.To, "{tag}", "tag")
			if _, isGraph := probes.GraphServer(r.Submit.Address); !isGraph && r.Submit.Validate() != nil {
				t.Errorf("it passes the check, but can never send: %v\n%s", r.Submit.Validate(), text)
			}
		}
		if err := s.start()(); err != nil || s.current().Node == nil {
			t.Errorf("it passes the check, but does not run: %v\n%s", err, text)
		}
	})
}

func TestThePublicPortStaysOpenAcrossAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const address = "127.0.0.1:9312"
		const port = "\nhttp: {public_listen: '" + address + "'}\n"
		s := newSite(t, titledFile("first")+port)
		opened := 0
		s.Network.Listen = func(at string) (net.Listener, error) {
			if at == address {
				opened++
			}
			return s.net.Listen(at)
		}
		defer s.start()()

		s.reload(titledFile("second") + port)
		s.wantAlert("/public/", "second")
		if opened != 1 {
			t.Errorf("the port was opened %d times, want once", opened)
		}

		s.reload(titledFile("third"))
		must(s.net.Listen(address)).Close() // it is free as soon as the file lacks it
	})
}
