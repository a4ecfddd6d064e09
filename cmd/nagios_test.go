//go:build !race

package cmd

import (
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/agent/check"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

var pluginOutput = regexp.MustCompile(`^MAILQUORUM [A-Z]+ - [^|\n]+(\|( '[^'=]+'=[\d.]+s;;;0)+)?\n$`)

// wantNagios wants an exit code and some texts for a domain, or for the whole monitor.
func (s site) wantNagios(domain string, want int, texts ...string) {
	s.Helper()
	line := "status -o nagios " + domain
	s.Log(domain, s.want(line, texts...))
	if code, output := s.run(line); code != want || !pluginOutput.MatchString(output) {
		s.Errorf("%s exits %d, want %d and a plugin's line:\n%s", line, code, want, output)
	}
}

// awaitNagios waits for an exit code, and then wants some texts.
func (s site) awaitNagios(domain string, want int, texts ...string) {
	s.Helper()
	for end := time.Now().Add(30 * time.Minute); time.Now().Before(end); time.Sleep(5 * time.Second) {
		if code, _ := s.run("status -o nagios " + domain); code == want {
			break
		}
	}
	s.wantNagios(domain, want, texts...)
}

// applyUnderNagios applies a change to a single host, and wants the exit code to stay as it is.
func (s site) applyUnderNagios(domain string, want int) {
	file, err := os.ReadFile(s.host.File)
	s.must(err)
	s.must(os.WriteFile(s.host.File, append(file, "zone: Europe/London\n"...), 0o600))

	var apply sync.WaitGroup
	defer apply.Wait()
	apply.Go(func() { s.run("apply --force --wait 10s") })

	hasReloaded := false
	for end := time.Now().Add(90 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		code, output := s.run("status -o nagios --timeout 5s " + domain)
		if code != want {
			s.Fatalf("during the apply, the exit code is %d, want %d: %s", code, want, output)
		}
		if hasReloaded = hasReloaded || strings.Contains(output, "reloaded"); hasReloaded {
			time.Sleep(time.Second)
		}
	}
	if !hasReloaded {
		s.Error("the monitor has not reloaded")
	}
}

// upTo returns a file without a key, and without all that follows it.
func upTo(key, file string) string {
	before, _, _ := strings.Cut(file, key+":")
	return before
}

func TestNagiosHearsOfAnOutageWithoutDestinations(t *testing.T) {
	manual, err := os.ReadFile("../docs/how-to.md")
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(manual), "command[check_mailflow]=/usr/bin/mailquorum ")
	line, _, _ = strings.Cut(line, "\n")

	onSite(t, upTo("destinations", cluster.File)+"controls: [tls://control-1.test]\n", func(s site) {
		time.Sleep(5 * time.Minute)
		s.wantNagios("", check.NagiosOK, "Mail is working", "'example.test-inbound'=")
		s.wantNagios("exampel.test", check.NagiosUnknown, "is not monitored")
		s.applyUnderNagios("", check.NagiosOK)

		s.Gateway.Set(mailsim.Hold, mailsim.In)
		s.await("the incident", func() bool { return strings.Contains(s.want("incidents"), "delivery/acme/1") })
		s.wantNagios("", check.NagiosOK, "stuck", "No alert or ticket is due")
		s.awaitNagios("", check.NagiosCritical, "stuck", "Open alert: delivery/acme/1")
		if code, output := s.run(line); code != check.NagiosCritical {
			s.Errorf("the manual's line exits %d: %s", code, output)
		}
		if code, _ := s.run("status"); code != exitFailure {
			s.Errorf("without the flag, status exits %d", code)
		}

		s.want("silence example.test-internal --for 1m")
		s.wantNagios("", check.NagiosCritical)
		s.want("maintenance acme --for 1m")
		s.wantNagios("", check.NagiosOK, "Silenced: delivery/acme/1")
		time.Sleep(time.Minute)
		s.wantNagios("", check.NagiosCritical)

		s.want("silence all --for 1h")
		s.Gateway.Release()
		s.await("the recovery", func() bool { return strings.Contains(s.want("incidents -o json"), `"recovering"`) })
		time.Sleep(2 * time.Second)
		s.want("resume all")
		s.wantNagios("", check.NagiosOK, "Silenced")
		time.Sleep(5 * time.Minute)

		s.must(s.Tenant.SetPassword("canary", "another password"))
		s.awaitNagios("", check.NagiosWarning, "Open ticket: ")
		s.awaitNagios("", check.NagiosCritical, "cannot test", "Open alert: blind/")

		s.must(s.host.Stop())
		s.wantNagios("", check.NagiosUnknown)
	})
}

func TestNagiosHearsOfALostHostAndAnUnconfirmedOutage(t *testing.T) {
	oneNetwork := strings.NewReplacer(
		"{address: eu-west", "{network: aws, address: eu-west", "{address: us-east", "{network: aws, address: us-east")
	onSite(t, oneNetwork.Replace(cluster.File), func(s site) {
		var drill sync.WaitGroup
		drill.Go(func() { s.run("alert test example.test") })
		s.await("the test alert", func() bool { return len(s.Pager.Incidents()) > 0 })
		s.wantNagios("", check.NagiosOK)
		drill.Wait()

		time.Sleep(10 * time.Minute)
		s.must(s.Hosts["ap-south"].Stop())
		s.awaitNagios("", check.NagiosWarning, "ap-south")
		s.wantNagios("example.test", check.NagiosWarning, "ap-south")

		s.Gateway.Set(mailsim.Hold, mailsim.In)
		s.awaitNagios("", check.NagiosCritical, "Open alert: unconfirmed/")
		s.Gateway.Release()
		s.Hosts["ap-south"].Start()
		s.awaitNagios("", check.NagiosOK)
	})
}

func TestNagiosWarnsOfLateMail(t *testing.T) {
	onSite(t, upTo("regions", cluster.File), func(s site) {
		time.Sleep(30 * time.Minute)
		s.Gateway.Set(mailsim.Delay(70*time.Second), mailsim.In)
		s.awaitNagios("", check.NagiosWarning, "Open ticket: delivery/")
	})
}

func TestNagiosTellsTheDomainsOfAGroupApart(t *testing.T) {
	const domains = 8
	onSite(t, upTo("regions", cluster.CustomersFile(domains)), func(s site) {
		wantAll := func(code int) {
			s.Helper()
			for i := 1; i <= domains; i++ {
				s.wantNagios(cluster.CustomerDomain(i), code)
			}
		}
		time.Sleep(30 * time.Minute)
		s.wantNagios("", check.NagiosOK, "'slowest-usual'=")

		s.Gateway.Set(mailsim.Hold, mailsim.In)
		s.awaitNagios("", check.NagiosCritical)
		time.Sleep(20 * time.Second)
		if n := len(s.Pager.Incidents()); n != 1 {
			s.Errorf("the pager has %d alerts, want one", n)
		}
		wantAll(check.NagiosCritical)

		var untried string
		for i := 1; i <= domains; i++ {
			if domain := cluster.CustomerDomain(i); strings.Contains(s.want("status "+domain), "inferred, because") {
				untried = domain
			}
		}
		if untried == "" {
			s.Fatal("the outage is inferred for no domain")
		}
		s.applyUnderNagios(untried, check.NagiosCritical)

		s.must(s.host.Stop())
		s.host.Start()
		for range 30 {
			time.Sleep(2 * time.Second)
			if code, output := s.run("status -o nagios " + untried); code == check.NagiosOK {
				s.Fatalf("a restart looks like a recovery: %s", output)
			}
		}

		s.Gateway.Release()
		s.awaitNagios("", check.NagiosOK)
		wantAll(check.NagiosOK)
	})
}

func TestNagiosLeavesSparedAndRepairedDomainsOut(t *testing.T) {
	onSite(t, upTo("regions", cluster.CustomersFile(8)), func(s site) {
		time.Sleep(30 * time.Minute)
		for i := 1; i <= 7; i++ {
			s.Gateway.Set(mailsim.Hold, "@"+cluster.CustomerDomain(i))
		}
		s.awaitNagios("c001.test", check.NagiosCritical)
		s.awaitNagios("c008.test", check.NagiosOK, "Mail is working")

		for i := 2; i <= 7; i++ {
			s.Gateway.Release("@" + cluster.CustomerDomain(i))
		}
		for range 120 {
			time.Sleep(10 * time.Second)
			if code, output := s.run("status -o nagios c001.test"); code != check.NagiosCritical {
				s.Fatalf("the last domain is still stuck, but: %s", output)
			}
		}
		for i := 2; i <= 8; i++ {
			s.wantNagios(cluster.CustomerDomain(i), check.NagiosOK)
		}
		s.wantNagios("", check.NagiosCritical, "c001.test")
	})
}

// A reload takes no virtual time, so only real time shows whether the port closes for a moment.
func TestNagiosGetsAnAnswerThroughoutAReload(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs in real time")
	}
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.start()
	h.await("status -o nagios", "MAILQUORUM OK")
	h.addToFile(fastTiming)

	var apply sync.WaitGroup
	defer apply.Wait()
	apply.Go(func() { run(h.Context(), []string{"apply", "-c", h.file}, &h.log, &h.log) })

	for end := time.Now().Add(time.Minute); strings.Count(h.log.String(), "serving HTTP") < 2; {
		if code, output := h.try("status -o nagios --url http://" + h.listen); code != exitOK || time.Now().After(end) {
			t.Fatalf("before the reload has ended, the exit code is %d: %s", code, output)
		}
	}
}
