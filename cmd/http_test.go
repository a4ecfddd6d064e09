package cmd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"mailquorum/tests/fake/mailsim"
)

// writeUsers writes a web.yml in which ann's password is "sesame".
func (h *host) writeUsers(more string) {
	hash, err := bcrypt.GenerateFromPassword([]byte("sesame"), bcrypt.MinCost)
	h.must(err)
	h.write(h.name+"/web.yml", fmt.Sprintf("basic_auth_users: {ann: %q}\n%s", hash, more))
}

// wantAnswer sends a request, which is a form if it has a body. It checks the status and a part of the answer.
func (h *host) wantAnswer(c *http.Client, url, form string, code int, part string) {
	h.Helper()
	response, err := c.Get(url)
	if form != "" && err == nil {
		response.Body.Close()
		response, err = c.Post(url, "application/x-www-form-urlencoded", strings.NewReader(form))
	}
	h.must(err)
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if h.must(err); response.StatusCode != code || !strings.Contains(string(body), part) {
		h.Errorf("%s %s: %s, want %d and %q\n%.2000s", url, form, response.Status, code, part, body)
	}
}

func TestLoginWithTLSAndMetricsWithout(t *testing.T) {
	h := newWorld(t).newHost("eu")
	login := h.reserveAddress()
	metrics := h.reserveAddress()
	h.want(exitOK, h.initLine()+" --no-check")
	h.edit("http: {", fmt.Sprintf("http: {url: 'https://%s/mail', login_listen: %[1]q, metrics_listen: %q, ", login, metrics))

	ca, err := mailsim.NewCA()
	h.must(err)
	leaf, err := ca.Leaf(strings.Split(login, ":")[0])
	h.must(err)
	key, err := x509.MarshalPKCS8PrivateKey(leaf.PrivateKey)
	h.must(err)
	h.write("eu/web.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Certificate[0]})))
	h.write("eu/web.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	const withTLS = "tls_server_config: {cert_file: web.crt, key_file: web.key}\n"
	h.writeUsers(withTLS)
	h.start()
	h.await("status", "eu")

	c := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.CertPool()}, DisableKeepAlives: true}}
	const silence = "kind=silence&for=1h"
	for _, stranger := range []string{"https://" + login, "https://ann:guess@" + login, "https://eve:sesame@" + login} {
		h.wantAnswer(c, stranger+"/mail/", "", http.StatusUnauthorized, "")
		h.wantAnswer(c, stranger+"/mail/act/", silence, http.StatusUnauthorized, "")
	}
	h.wantAnswer(c, "http://ann:sesame@"+h.listen+"/act/", silence, http.StatusForbidden, "log in at https://")

	ann := "https://ann:sesame@" + login + "/mail"
	h.wantAnswer(c, ann+"/runbook", "", http.StatusOK, `<h2 id="whom-do-i-call">`)
	h.wantAnswer(c, ann+"/act/", silence, http.StatusOK, "silence by ann")

	h.wantAnswer(c, "http://"+metrics+"/metrics", "", http.StatusOK, "mailquorum_build_info")
	for _, path := range []string{"/", "/api/v1/status", "/debug/", "/-/regions", "/public/"} {
		h.wantAnswer(c, "http://"+metrics+path, "", http.StatusNotFound, "")
	}

	// Without users, the toolkit would admit everybody.
	h.write("eu/web.yml", withTLS)
	h.wantAnswer(c, ann+"/act/", silence, http.StatusForbidden, "lists no user")

	if _, status := h.try("status"); strings.Count(status, "silence of all domains") != 1 {
		t.Errorf("want only ann's silence:\n%s", status)
	}
}

func TestAFaultyLoginFileIsRefusedAndStopsNoAlerting(t *testing.T) {
	h := newWorld(t).newHost("eu")
	login := h.reserveAddress()
	h.want(exitOK, h.initLine()+" --no-check")
	stop := h.start()
	h.await("status", "eu")

	h.edit("http: {", fmt.Sprintf("zone: Asia/Tokyo\nhttp: {url: 'https://ops.example.net', login_listen: %q, ", login))
	h.want(exitFailure, "apply", "web.yml")
	h.writeUsers("")
	h.want(exitOK, "apply")

	// The commands log in too, and read times in the monitor's zone.
	remote := " --url http://" + login
	h.want(exitUnreachable, "status"+remote, "set MAILQUORUM_LOGIN")
	t.Setenv("MAILQUORUM_LOGIN", "ann:sesame")
	h.want(exitFailure, "silence all --from 2026-01-02T10:00 --for 4h"+remote, "expected an end in the future")
	h.want(exitOK, "maintenance all --from 2099-03-06T22:00 --until 02:00 --author eve"+remote, "from Fri 2099-03-06 22:00 JST until Sat 2099-03-07 02:00 JST")
	h.await("status", "from 2099-03-06 22:00:00 JST until 2099-03-07 02:00:00 JST, by ann")

	stop()
	h.write("eu/web.yml", "")
	h.start()
	h.await("status", "by ann")
	h.want(exitUnreachable, "status"+remote, "no coordinator is running at")
}

func TestADrillFromInit(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for the drill's end in real time")
	}
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.addToFile(fastTiming)
	h.start()
	h.await("status", "eu")
	h.until("a coordinator that decides", func() bool {
		response, err := http.Get("http://" + h.listen + "/-/ready")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})

	h.want(exitUsage, "alert test other.test --url http://"+h.listen, "no domain or route")
	h.want(exitOK, "alert test provider.test --for 10s", "eu    on-call  accepted  accepted")
	if alerts := h.pager.Incidents(); len(alerts) != 1 || alerts[0].Open() || !strings.HasPrefix(alerts[0].Summary, "TEST: this is a test alert for provider.test") {
		t.Errorf("alerts: %+v", alerts)
	}

	ctx, interrupt := context.WithCancel(t.Context())
	var out buffer
	var wg sync.WaitGroup
	wg.Go(func() { run(ctx, strings.Fields("alert test provider.test"), &out, &out) })
	h.until("the drill has begun", func() bool { return strings.Contains(out.String(), "Sent to on-call: accepted. It resolves itself") })
	interrupt()
	wg.Wait()
	if !strings.Contains(out.String(), "the test continues") {
		t.Errorf("after an interrupt:\n%s", &out)
	}
}

func TestAWeeklyWindowFromTheFile(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.addToFile("zone: Asia/Tokyo\nproviders: {provider.test: {maintenance: [{from: Sat 22:00, until: '02:00'}]}}\n")
	h.start()
	h.await("status", "22:00:00 JST until")
	h.await("status", "02:00:00 JST, by the configuration file")
}

func TestAPastWindowIsListedAndWithdrawn(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.start()
	h.await("maintenance --list", "There is no maintenance window.")

	_, entered := h.try("maintenance provider.test --from 1999-03-06T22:00 --for 1h -m rack")
	_, id, _ := strings.Cut(strings.TrimSpace(entered), "--withdraw ")
	h.want(exitOK, "maintenance --list", "Sat 1999-03-06 22:00 UTC", id, "rack")
	h.want(exitUsage, "maintenance --list nowhere.test", "there is no domain")
	h.want(exitUsage, "maintenance --list --for 1h", "either enter a window")
	h.want(exitFailure, "maintenance --withdraw nothing", "no maintenance has the ID")

	h.want(exitOK, "maintenance --withdraw "+id, "Withdrew the maintenance "+id)
	h.want(exitOK, "maintenance list", "There is no maintenance window.")
}

func TestBackupAndRestore(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.start()
	h.await("maintenance --list", "There is no maintenance window.")

	file := t.TempDir() + "/backup.tar.gz"
	h.want(exitOK, "backup "+file, "Saved the configuration, the host's keys and the history")
	h.want(exitOK, "restore --dry-run "+file, "is sound", "Nothing was changed")
	h.want(exitFailure, "restore "+file, "nothing was restored", "Stop it first")
	h.want(exitFailure, "backup "+file+"/inside", "no backup was made")
}

func TestConfigCheckWarnsOfALoginWithoutTLS(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.edit("http: {", "http: {url: 'http://mon1.example.test:9311', login_listen: ':9311', ")
	h.writeUsers("")
	const ofURL, ofPort = "the login has no TLS at this address", "the login at :9311 has no TLS"
	wantWarnings := func(want ...string) {
		t.Helper()
		_, output := h.try("config check")
		for _, text := range []string{ofURL, ofPort} {
			if strings.Contains(output, text) != slices.Contains(want, text) {
				t.Errorf("want the warnings %q:\n%s", want, output)
			}
		}
	}
	wantWarnings(ofURL, ofPort)

	h.edit("http://mon1", "https://mon1")
	wantWarnings(ofPort)

	h.writeUsers("tls_server_config: {cert_file: web.crt, key_file: web.key}\n")
	wantWarnings()

	h.writeUsers("")
	h.edit("':9311'", "'127.0.0.1:9311'")
	wantWarnings()
}

func TestAYearsReportIsReadMonthByMonth(t *testing.T) {
	var asked []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		month, isSLA := strings.CutPrefix(r.URL.Path, "/api/v1/sla/")
		if !isSLA {
			io.WriteString(w, `{"now": "2026-03-05T00:00:00Z"}`)
			return
		}
		asked = append(asked, month)
		io.WriteString(w, `[{"service": "in-`+month+`"}]`)
	}))
	defer server.Close()

	var out strings.Builder
	code := run(t.Context(), strings.Fields("report sla --year 2026 -o json --url "+server.URL), &out, &out)
	if want := []string{"2026-01", "2026-02", "2026-03"}; code != exitOK || !slices.Equal(asked, want) ||
		strings.Count(out.String(), `"service": "in-`) != len(want) {
		t.Errorf("exit code %d after asking for %q, want the accounts of %q:\n%s", code, asked, want, &out)
	}
}
