//go:build !race

package cmd

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// twoDomains is the reference file for one host, with a second domain and a zone. Alerts and tickets reach the chat
// room.
const twoDomains = `name: demo
zone: Asia/Tokyo
accounts:
  inside: {username: canary@example.test, smtp: mail.tenant.test, imap: mail.tenant.test}
  relay:  {username: canary@relay.test, smtp: mail.relay.test}
domains:
  example.test: {account: inside, outside: [relay, regions], gateway: acme}
  shop.test:    {account: inside, address: canary@shop.test, outside: [relay, regions], gateway: acme}
destinations:
  on-call: {type: pagerduty, url: "https://on-call.pager.test"}
  room:    {type: slack, allow: [10.0.0.0/8]}
alerts: {page: [on-call, room], ticket: [room]}
controls: ["tls://control-1.test"]
receiver: {name: mon1.monitor.test}
`

// site is a monitor in virtual time, with the host on which the commands run.
type site struct {
	*testing.T
	*cluster.World
	host *cluster.Host
}

// onSite runs a story on a new site whose mail flows.
func onSite(t *testing.T, file string, story func(s site)) {
	if testing.Short() {
		t.Skip("it plays whole monitors")
	}

	dir := t.TempDir()
	t.Setenv("STATE_DIRECTORY", "")
	synctest.Test(t, func(t *testing.T) {
		w, err := cluster.NewWorld(cluster.Options{Dir: dir, File: file, Transit: time.Second})
		if err != nil {
			t.Fatal(err)
		}

		s := site{T: t, World: w}
		defer func() {
			network = daemon.Network{}
			s.must(w.Close())
			time.Sleep(2 * time.Minute) // the last timers run out
		}()

		if strings.Contains(file, "\nregions:") {
			s.must(w.StartCluster(t.Context()))
			s.host = w.Hosts["eu-west"]
		} else {
			s.host = w.NewHost("mon1")
			w.Hosts["mon1"] = s.host
			s.must(s.host.WriteConfig(file))
			s.host.Start()
		}

		t.Setenv("MAILQUORUM_CONFIG", s.host.File)
		network = s.host.Network()
		s.await("mail flows", func() bool { code, _ := s.run("status"); return code == exitOK })
		story(s)
	})
}

func (s site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s site) run(line string) (code int, output string) {
	var out buffer
	return run(s.Context(), strings.Fields(line), &out, &out), out.String()
}

// want fails the test unless the output of a command has each of the texts. It returns that output.
func (s site) want(line string, texts ...string) string {
	s.Helper()
	_, output := s.run(line)
	for _, text := range texts {
		if !strings.Contains(output, text) {
			s.Errorf("mailquorum %s lacks %q:\n%s", line, text, output)
		}
	}
	return output
}

func (s site) await(what string, ok func() bool) {
	s.Helper()
	for end := time.Now().Add(40 * time.Minute); !ok(); time.Sleep(5 * time.Second) {
		if time.Now().After(end) {
			s.Fatalf("gave up waiting until %s. The room has:\n%s", what, strings.Join(s.Room.Messages(), "\n\n"))
		}
	}
}

// awaitMessage waits until the chat room has a text.
func (s site) awaitMessage(text string) {
	s.Helper()
	s.await("the room has "+text, func() bool { return strings.Contains(strings.Join(s.Room.Messages(), "\n"), text) })
}

var quotedCommand = regexp.MustCompile("`mailquorum ([^`]+)`")

// troubles each bring about alerts or tickets, and return when the last has come.
var troubles = map[string]func(s site){
	"the gateway holds the mail of two domains": func(s site) {
		s.Gateway.Set(mailsim.Hold)
		s.awaitMessage("example.test and shop.test")
		s.want("report support delivery/acme/1", "This text is about example.test. The incident also affected shop.test")
	},
	"the gateway leaves a backlog": func(s site) {
		s.Gateway.Set(mailsim.Hold)
		s.awaitMessage("example.test and shop.test")
		s.Gateway.Set(mailsim.Normal)
		s.awaitMessage("Backlog: ")
		s.want("status", "New mail is arriving, but", "has closed with a backlog", "JST may still be waiting")
	},
	"the mailbox cannot be read": func(s site) {
		s.must(s.Tenant.SetIMAPDown(true))
		s.awaitMessage("cannot be read")
	},
	"the relay is down": func(s site) {
		s.must(s.Relay.SetSMTPDown(true))
		s.awaitMessage("Trouble at relay.test")
		s.awaitMessage("The monitor cannot test")
	},
	"the relay's password has changed": func(s site) {
		s.must(s.Relay.SetPassword("canary", "another"))
		s.awaitMessage("secrets/relay")
	},
	"port 25 is closed": func(s site) {
		s.SetPortClosed(s.host.Name, true)
		s.awaitMessage("cannot receive mail")
	},
	"the pager misses an outage": func(s site) {
		s.Pager.SetFault(pagersim.Fault{Status: http.StatusServiceUnavailable})
		s.Gateway.Set(mailsim.Hold)
		s.awaitMessage("is not accepting alerts")
		s.Gateway.Release()
		s.awaitMessage("An outage was missed")
		s.Pager.SetFault(pagersim.Fault{})
	},
	"a silence": func(s site) {
		s.want("silence shop.test --for 1h", "silence of shop.test")
		s.awaitMessage("To end it early")
	},
}

func TestQuotedCommandsWork(t *testing.T) {
	var tried []string
	for name, cause := range troubles {
		t.Run(name, func(t *testing.T) {
			onSite(t, twoDomains, func(s site) {
				cause(s)
				tried = append(tried, s.tryQuotedCommands()...)
			})
		})
	}

	t.Run("mail fails while two of three regions are gone", func(t *testing.T) {
		onSite(t, cluster.File, func(s site) {
			s.must(errors.Join(s.Hosts["us-east"].Stop(), s.Hosts["ap-south"].Stop()))
			s.Tenant.Set(mailsim.Hold)
			s.awaitMessage("Unconfirmed outage")
			tried = append(tried, s.tryQuotedCommands()...)
		})
	})
	if t.Failed() || tried == nil {
		return
	}

	// A new text that quotes another command needs a trouble above.
	alerts, _ := filepath.Glob("../internal/wording/alert*.go")
	tickets, _ := filepath.Glob("../internal/wording/ticket*.go")
	for _, path := range append(alerts, tickets...) {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range findQuotedCommands(string(source)) {
			if !slices.Contains(tried, nameCommand(line)) {
				t.Errorf("%s quotes `mailquorum %s`, which no trouble has led to", path, line)
			}
		}
	}
}

// tryQuotedCommands runs each command that the chat room has seen, and returns their names.
func (s site) tryQuotedCommands() (names []string) {
	for _, line := range findQuotedCommands(strings.Join(s.Room.Messages(), "\n")) {
		s.wantToWork(line)
		names = append(names, nameCommand(line))
	}
	return names
}

func findQuotedCommands(text string) (lines []string) {
	for _, match := range quotedCommand.FindAllStringSubmatch(text, -1) {
		lines = append(lines, match[1])
	}
	return slices.Compact(slices.Sorted(slices.Values(lines)))
}

// nameCommand returns a command line without its arguments.
func nameCommand(line string) string {
	cmd, _, _ := New().Find(strings.Fields(line))
	return cmd.CommandPath()
}

// wantToWork runs a command. It must succeed, but one that looks for trouble may report that with exitFailure.
func (s site) wantToWork(line string) {
	code, output := s.run(line)
	s.Logf("$ mailquorum %s\n%s", line, output)

	looksForTrouble := slices.Contains([]string{"mailquorum check", "mailquorum status"}, nameCommand(line))
	hasFoundTrouble := code == exitFailure && looksForTrouble && !strings.Contains("\n"+output, "\nmailquorum: ")
	if output == "" || code != exitOK && !hasFoundTrouble {
		s.Errorf("mailquorum %s ends with code %d", line, code)
	}
}

func TestTimesAreInTheZoneOfTheFile(t *testing.T) {
	onSite(t, twoDomains, func(s site) {
		s.Gateway.Set(mailsim.Hold)
		s.awaitMessage("Outage: ")
		s.want("silence shop.test --for 1h")
		outputs := []string{s.want("status", "JST")}

		s.Gateway.Release()
		s.awaitMessage("Resolved: ")
		time.Sleep(5 * time.Minute)

		const id = " delivery/acme/1"
		month := api.MonthOf(time.Now()).String()
		outputs = append(outputs,
			s.want("incidents", "JST"),
			s.want("incidents show"+id, "JST", "When the incident opened:", " alerted        to "),
			s.want("incidents note"+id+" --provider-confirmed-at 1999-01-01T00:00:00Z", "1999-01-01 09:00 JST"),
			s.want("report incident"+id, "JST", "Alert sent to "),
			s.want("report sla example.test --month "+month, "JST"))

		inUTC := regexp.MustCompile(`.*\d:\d\d(Z| UTC).*`)
		for _, output := range append(outputs, s.Room.Messages()...) {
			if line := inUTC.FindString(output); line != "" {
				s.Errorf("a time is in UTC: %s", line)
			}
		}
	})
}

func TestConfigCheckFindsAClosedLogin(t *testing.T) {
	onSite(t, twoDomains+"http: {login_listen: \":9311\", url: \"https://mon1.monitor.test:9311\"}\n", func(s site) {
		s.want("config check", "✗ the login at :9311 is closed, because web.yml is missing")

		const login = "basic_auth_users: {ann: $2y$04$2UoDRGqnRaBQxbPMXOVSBOmYMkYlK0hsBdP0Ny9tKj1k2Q0pYQh8y}\n"
		s.must(os.WriteFile(s.host.ConfigPath("web.yml"), []byte(login), 0o600))
		s.want("config check", "✗ the login at :9311 is closed, because web.yml was missing or faulty at the start. Reload the service")

		s.must(s.host.RequestReload())
		s.await("the login is open", func() bool { return !strings.Contains(s.want("config check"), "is closed") })
	})
}

func TestAnAlertSuggestsNoGreylistingForMailThatHasBeenPrompt(t *testing.T) {
	onSite(t, twoDomains, func(s site) {
		s.Gateway.Set(mailsim.LateDelivery(6*time.Minute), mailsim.In)
		s.awaitMessage("Call ")
		if messages := strings.Join(s.Room.Messages(), "\n"); strings.Contains(messages, "greylisting") {
			s.Errorf("got these messages, want no word of greylisting:\n%s", messages)
		}
	})
}
