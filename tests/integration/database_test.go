//go:build integration && linux

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/vote"
)

const databasePassword = "databaseMarkerPassword"

// databaseAddress is the secret history.
const databaseAddress = "postgres://mailquorum:" + databasePassword + "@192.0.2.90/postgres?sslmode=disable"

// database is a PostgreSQL server at the center of a lab.
type database struct{ *daemon }

// startDatabase makes a cluster of Debian's PostgreSQL and starts it, as the
// unprivileged user that came with the package.
func startDatabase(l *lab) *database {
	t := l.T
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is right
	who, err := user.Lookup("postgres")
	if len(found) == 0 || err != nil {
		t.Fatalf("there is no PostgreSQL (%v): make postgres installs it", err)
	}
	bin := filepath.Dir(found[len(found)-1])
	dir := filepath.Join(room(t), "postgres")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "password"), []byte(databasePassword+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(who.Uid) // numbers on Linux
	gid, _ := strconv.Atoi(who.Gid)
	for _, path := range []string{dir, filepath.Join(dir, "password")} {
		if err := os.Chown(path, uid, gid); err != nil {
			t.Fatal(err)
		}
	}
	as := []string{"--reuid=postgres", "--regid=postgres", "--clear-groups", "--pdeathsig=QUIT"}
	data := filepath.Join(dir, "data")
	initdb := exec.Command("setpriv", append(as, filepath.Join(bin, "initdb"), "-D", data, "-U", "mailquorum", "-A", "scram-sha-256",
		"--pwfile="+filepath.Join(dir, "password"), "-E", "UTF8", "--locale=C", "--no-sync")...)
	initdb.Dir = dir
	if out, err := initdb.CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	putFile(t, filepath.Join(data, "pg_hba.conf"), "host all all all scram-sha-256\n")

	server := append(as, filepath.Join(bin, "postgres"), "-D", data, "-k", dir, "-c", "listen_addresses=192.0.2.90")
	d := &database{l.startDaemon("postgres", l.command(center, append([]string{"setpriv"}, server...)...))}
	t.Cleanup(d.crash) // unlike SIGKILL, that frees its shared memory
	within(t, patience, "PostgreSQL answers", func() string {
		return describeError(l.command(center, "pg_isready", "-h", "192.0.2.90").Run())
	})
	return d
}

// crash kills the server. It recovers committed data at the next start.
func (d *database) crash() {
	d.signal(syscall.SIGQUIT)
	<-d.done
}

// TestHistoryInPostgres runs the history's own tests on a real database.
func TestHistoryInPostgres(t *testing.T) {
	t.Parallel()
	tests := filepath.Join(t.TempDir(), "history.test")
	mustRun(t, exec.Command("go", "test", "-c", "-o", tests, "mailquorum/coordinator/records/history"))
	l := startLab(t, "tenant")
	startDatabase(l)

	cmd := l.command(center, tests, "-test.v", "-test.run", "/postgres", "-rapid.checks=25")
	cmd.Dir = "../../coordinator/records/history"
	cmd.Env = append(cmd.Env, "MAILQUORUM_TEST_POSTGRES="+databaseAddress)
	out := mustRun(t, cmd)
	if n := strings.Count(out, "/postgres ("); n < 4 {
		t.Fatalf("%d tests were played on PostgreSQL\n%s", n, out)
	}
}

// TestEachDumpCarriesOver restores the dump of each saved release, and starts this version on it.
func TestEachDumpCarriesOver(t *testing.T) {
	t.Parallel()
	tests := filepath.Join(t.TempDir(), "cluster.test")
	mustRun(t, exec.Command("go", "test", "-c", "-o", tests, "mailquorum/tests/cluster"))
	l := startLab(t, "tenant")
	startDatabase(l)

	const name = "TestEachSingleHostCarriesOver/postgres/"
	cmd := l.command(center, tests, "-test.v", "-test.run", name)
	cmd.Dir = "../cluster"
	cmd.Env = append(cmd.Env, "MAILQUORUM_TEST_POSTGRES="+databaseAddress)
	if out := mustRun(t, cmd); !strings.Contains(out, "--- PASS: "+name) {
		t.Fatalf("no dump was restored\n%s", out)
	}
}

// poolerFile has PgBouncer's defaults, with a database for each mode of pooling. In that of transactions, the clients
// must take turns at two sessions.
const poolerFile = `[databases]
session = host=192.0.2.90 dbname=by_session pool_mode=session
transaction = host=192.0.2.90 dbname=by_transaction pool_mode=transaction pool_size=2
[pgbouncer]
listen_addr = 192.0.2.90
unix_socket_dir =
auth_type = scram-sha-256
auth_file = %s
`

// TestBehindPgBouncer runs the history's tests for a pooler behind a real one.
func TestBehindPgBouncer(t *testing.T) {
	t.Parallel()
	tests := filepath.Join(t.TempDir(), "history.test")
	mustRun(t, exec.Command("go", "test", "-c", "-o", tests, "mailquorum/coordinator/records/history"))
	l := startLab(t, "tenant")
	startDatabase(l)

	dir := room(t)
	users, file := filepath.Join(dir, "users"), filepath.Join(dir, "pgbouncer.ini")
	putFile(t, users, `"mailquorum" "`+databasePassword+`"`+"\n")
	putFile(t, file, fmt.Sprintf(poolerFile, users))
	l.startServer("192.0.2.90:6432",
		"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "--pdeathsig=KILL", "/usr/sbin/pgbouncer", file)

	for _, mode := range []string{"session", "transaction"} {
		mustRun(t, l.command(center, "psql", "-c", "CREATE DATABASE by_"+mode, databaseAddress))
		cmd := l.command(center, tests, "-test.v", "-test.run", "^TestBehindAPooler")
		cmd.Env = append(cmd.Env, "MAILQUORUM_TEST_POOLER="+strings.Replace(databaseAddress, "/postgres?", ":6432/"+mode+"?", 1))
		if out := mustRun(t, cmd); strings.Count(out, "--- PASS") < 2 {
			t.Errorf("the tests were not played in the mode %s\n%s", mode, out)
		}
	}
}

// TestDatabaseAway: the database that the coordinators share dies, and then the provider fails. The outage
// is alerted and resolved as usual. When the database is back, the history catches up with the journals.
func TestDatabaseAway(t *testing.T) {
	t.Parallel()
	l := startLab(t, "tenant")
	d := startDatabase(l)
	c := startCluster(l, smallFile+"history: {postgres: true}\n", map[string]string{"history": databaseAddress})

	d.crash()
	c.set("tenant", "smtp-down")
	c.awaitOneAlert(open)
	for _, region := range c.agents() { // two regions suffice for the alert
		within(t, patience, "a canary has failed in "+region, func() string {
			if n, err := c.metric(region, "mailquorum_canary_outcomes_total", `outcome="refused"`); n == 0 || err != nil {
				return fmt.Sprintf("none (%v)", err)
			}
			return ""
		})
	}
	c.heal()
	c.awaitOneAlert(resolved)
	awaitTicket := func(action string) {
		within(t, patience, "the "+action+" of the ticket about PostgreSQL", func() string {
			ticket := regexp.MustCompile(`ticket.*` + action + `.*unjournaled/history/postgres/`)
			if !ticket.MatchString(getFile(t, c.nodes[regions[0]].log)) {
				return "the log does not have it"
			}
			return ""
		})
	}
	awaitTicket("trigger")

	ask := func(args ...string) string {
		out, _ := c.command(placeOf(regions[0]), append([]string{c.program}, args...)...).CombinedOutput()
		return string(out)
	}
	if out := ask("report", "support", firstOutage); !strings.Contains(out, "database is unavailable") {
		t.Errorf("report support printed %q, want that the database is unavailable", out)
	}
	if out := ask("incidents"); !regexp.MustCompile(`(\? +){5}\?\n(?s:.*)are incomplete`).MatchString(out) {
		t.Errorf("incidents printed %q, want a question mark for the downtime and for each count, and why", out)
	}

	failed := 0
	for _, region := range c.agents() {
		n, err := c.metric(region, "mailquorum_canary_outcomes_total", `outcome="refused"`)
		if n == 0 || err != nil {
			t.Fatalf("no canary has failed in %s (%v)", region, err)
		}
		failed += int(n)
	}

	l.restart(d.daemon)
	awaitTicket("resolve")
	for _, region := range c.coordinators() {
		within(t, patience, "the history of "+region+" has the failed canaries", func() string {
			got, err := fetch[api.Report](l, region, "/api/v1/reports/"+firstOutage)
			scheduled := 0 // the metric leaves out the follow-ups
			for _, m := range got.Canaries {
				if m.Fate == api.FateFailed && !m.IsFollowUp {
					scheduled++
				}
			}
			if err != nil || scheduled != failed {
				return fmt.Sprintf("%+v (%v), with %d scheduled ones that failed, want %d", got.Incident.Mail, err, scheduled, failed)
			}
			return ""
		})
		if strings.Contains(getFile(t, c.nodes[region].log), databasePassword) {
			t.Errorf("the log of %s shows the password of the database", region)
		}
	}
}

// TestMovingToPostgresKeepsTheFigures: after an outage the agents lose their journals, so that only the
// history's files have its canaries. Then the history moves to an empty database.
func TestMovingToPostgresKeepsTheFigures(t *testing.T) {
	t.Parallel()
	l := startLab(t, "tenant")
	startDatabase(l)
	c := startCluster(l, smallFile, map[string]string{"history": databaseAddress})

	c.set("tenant", "smtp-down")
	c.awaitOneAlert(open)
	time.Sleep(time.Minute) // a report counts whole minutes
	c.heal()
	c.awaitOneAlert(resolved)
	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))

	figures := func(region string) string {
		accounts, err := fetch[[]api.SLA](l, region, "/api/v1/sla/"+time.Now().UTC().Format("2006-01"))
		if err != nil || accounts[0].Incomplete {
			return fmt.Sprintf("incomplete (%v)", err)
		}
		return fmt.Sprintf("%d minutes down, %d mails failed", accounts[0].Down, accounts[0].Count.Failed)
	}
	want := figures(c.coordinators()[0])
	if strings.HasPrefix(want, "0 ") || strings.HasPrefix(want, "incomplete") {
		t.Fatal(want)
	}

	for _, region := range c.agents() {
		c.stop(region)
		files, _ := filepath.Glob(c.path(region, "state", "agent.db*")) // the pattern is right
		for _, path := range files {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		l.restart(c.nodes[region])
	}
	c.awaitVotes(vote.Up)
	c.writeFile(smallFile + "history: {postgres: true}\n")
	c.apply()

	for _, region := range c.coordinators() {
		within(t, patience, region+" has the same figures", func() string {
			if got := figures(region); got != want {
				return got + ", want " + want
			}
			return ""
		})
	}
}

// TestTwoMonitorsInOneDatabase: a second monitor is given the database of the first. It is refused with one error,
// and records an outage all the same. When it gets a database of its own, that outage is there too.
func TestTwoMonitorsInOneDatabase(t *testing.T) {
	t.Parallel()
	l := startLab(t, "tenant")
	startDatabase(l)
	query := func(address, statement string) string {
		out, _ := l.command(center, "psql", "-At", "-c", statement, address).CombinedOutput() // an error is in the output
		return strings.TrimSpace(string(out))
	}
	awaitAnswer := func(address, statement, want string) {
		t.Helper()
		within(t, patience, statement+" gives "+want, func() string {
			if got := query(address, statement); got != want {
				return "it gives " + got
			}
			return ""
		})
	}

	startDatabaseUser(l, "first", regions[0], "agent1")
	awaitAnswer(databaseAddress, "SELECT DISTINCT service FROM canary", "first")

	second := startDatabaseUser(l, "second", regions[1], "agent2")
	countFailed := func() (int, error) {
		accounts, err := fetch[[]api.SLA](l, regions[1], "/api/v1/sla/"+time.Now().UTC().Format("2006-01"))
		if err != nil || len(accounts) != 1 || accounts[0].Service != "second" {
			return 0, fmt.Errorf("want a report of its own route: %+v (%v)", accounts, err)
		}
		return int(accounts[0].Count.Failed), nil
	}
	l.set("tenant", "smtp-down")
	within(t, patience, "the second monitor reports a failed test message", func() string {
		if n, err := countFailed(); n == 0 {
			return fmt.Sprint("none: ", err)
		}
		return ""
	})
	l.heal()

	log := getFile(t, second.nodes[regions[1]].log)
	if strings.Count(log, "belongs to") != 1 || !strings.Contains(log, "Create an empty database") {
		t.Errorf("want one error that says what to do:\n%s", log)
	}
	if got := query(databaseAddress, "SELECT DISTINCT service FROM canary"); got != "first" {
		t.Errorf("the first monitor's database has the routes %q", got)
	}

	t.Log("the journal is lost, so only the history's file has the failure")
	second.stop(regions[1])
	mustRun(t, exec.Command("find", second.path("state"), "-name", "agent.db*", "-delete"))
	own := strings.Replace(databaseAddress, "/postgres?", "/own?", 1)
	awaitAnswer(databaseAddress, "CREATE DATABASE own", "CREATE DATABASE")
	putFile(t, second.path(config.SecretsDir, "history"), own+"\n")
	l.restart(second.nodes[regions[1]])
	awaitAnswer(own, "SELECT DISTINCT service FROM canary WHERE outcome = 'failed'", "second")
}

// startDatabaseUser starts a monitor of one host with the lab's database. Its route has the monitor's name.
func startDatabaseUser(l *lab, name, region, user string) *cluster {
	l.Helper()
	const file = `name: %[1]s
accounts:
  inside: {username: %[2]s@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: 0}
routes:
  %[1]s: {from: inside, to: inside}
history: {postgres: true}
`
	c := newCluster(l, fmt.Sprintf(file, name, user)+controls+quickTiming, map[string]string{"history": databaseAddress})
	c.nodes[region] = l.startDaemon(name, l.command(placeOf(region), c.program, "run", "--config", c.path(config.FileName)))
	l.awaitStatus(region, "votes up", allVote(1, vote.Up))
	return c
}
