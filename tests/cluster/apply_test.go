//go:build !race

package cluster

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// rewrite changes the laptop's file.
func (b *bubble) rewrite(change func(file string) string) {
	b.Helper()
	text, err := os.ReadFile(b.Laptop.File)
	b.must(err)
	b.must(os.WriteFile(b.Laptop.File, []byte(change(string(text))), 0o600))
}

// edit replaces the first of each pair by the second in the laptop's file.
func (b *bubble) edit(pairs ...string) {
	b.Helper()
	b.rewrite(func(file string) string { return edited(file, pairs...) })
}

func (b *bubble) writeSecret(name, value string) {
	b.Helper()
	b.must(b.Laptop.WriteSecret(config.SecretsDir, name, secret.New(value)))
}

// apply applies a change on the laptop, which must reach all regions.
func (b *bubble) apply() setup.Result {
	b.Helper()
	return b.applyFrom(b.Laptop, setup.Options{})
}

func (b *bubble) applyFrom(h *Host, o setup.Options) setup.Result {
	b.Helper()
	result, err := h.Apply(b.Context(), o)
	b.must(err)
	if !result.Changed || !result.IsComplete() || len(result.Regions) == 0 {
		b.Fatalf("apply has not changed all regions: %+v", result)
	}
	return result
}

// applyPartly applies the laptop's file, which must fail to reach some region.
func (b *bubble) applyPartly() setup.Result {
	b.Helper()
	result, err := b.Laptop.Apply(b.Context(), setup.Options{})
	b.must(err)
	if result.IsComplete() {
		b.Fatalf("apply calls it complete: %+v", result)
	}
	return result
}

// regionIn returns the state of a region in a result.
func (b *bubble) regionIn(result setup.Result, name string) setup.RegionState {
	b.Helper()
	i := slices.IndexFunc(result.Regions, func(r setup.RegionState) bool { return r.Name == name })
	if i < 0 {
		b.Fatalf("the result lacks %s: %+v", name, result)
	}
	return result.Regions[i]
}

// hasMetric reports whether a host runs, and has a metric without labels at a value.
func (b *bubble) hasMetric(region, name string, value uint64) bool {
	n := b.Hosts[region].Parts().Node
	if n == nil {
		return false
	}

	var text strings.Builder
	n.Metrics.WritePrometheus(&text)
	return strings.Contains(text.String(), fmt.Sprintf("\n%s %d\n", name, value))
}

// allRun returns whether each host runs a version.
func (b *bubble) allRun(version uint64) func() bool {
	return func() bool {
		return !slices.ContainsFunc(b.Regions(), func(region string) bool { return !b.hasMetric(region, "mailquorum_config_version", version) })
	}
}

// Each change alerts nobody. The outage at the end shows that all of them are in force.
func TestEachChangeIsOneEditAndOneApply(t *testing.T) {
	const room = "  room:    {type: slack, allow: [10.0.0.0/8]}\n"
	const withRoom, withoutRoom = "alerts: {page: [on-call, room], ticket: [room]}", "alerts: {page: [on-call]}"
	changes := []struct {
		name string
		make func(b *bubble)
	}{
		{"a second domain", func(b *bubble) {
			b.rewrite(func(file string) string { return withShop(file, ", gateway: acme") })
		}},
		{"a new password", func(b *bubble) {
			b.must(b.Tenant.SetPassword("canary", "another password"))
			b.writeSecret("inside", "another password")
		}},
		{"a chat room", func(b *bubble) { b.edit(withoutRoom, room+withRoom) }},
		{"another team", func(b *bubble) {
			b.edit(room, room+otherTeam, "account: spare", "account: spare, alerts: {page: [other-team]}")
		}},
		{"a new address", func(b *bubble) {
			b.Network.Alias("moved.monitor.test", b.Hosts["us-east"].Name)
			b.edit("us-east.monitor.test", "moved.monitor.test:7000")
		}},
	}

	inBubble(t, edited(smallFile, room, "", withRoom, withoutRoom), func(b *bubble) {
		for _, c := range changes {
			b.Log(c.name)
			c.make(b)
			b.within(0, "all run it", b.allRun(b.apply().Version))
			b.awaitAllUp()
			time.Sleep(time.Minute)
		}
		time.Sleep(10 * time.Minute) // a monitor that has gone blind alerts by then

		b.quiet()
		// The second domain has far fewer turns than the first, so a region may be waiting for its next one.
		b.within(5*time.Minute, "all regions still up", func() bool { return b.IsShownByAll(IsUpEverywhere) })
		if len(b.transitions)+len(b.Room.Messages()) > 0 {
			b.Errorf("the changes have raised %+v, %q", b.transitions, b.Room.Messages())
		}
		if n, _ := b.roster().Node("us-east"); n.Address != "moved.monitor.test:7000" {
			b.Errorf("us-east is called at %s", n.Address)
		}

		b.closeSMTP()
		b.awaitAlert(b.Pager, 1)
		b.awaitAlert(b.OtherTeam, 1)
		b.within(time.Minute, "a message in the room", func() bool { return b.countMessages("internal mail") > 0 })
	})
}

func TestApplyDuringAnOutageKeepsItsOneAlert(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.Tenant.Set(mailsim.Hold)
		b.awaitAlert(b.Pager, 1)
		before := b.roster().Version

		b.rewrite(func(file string) string { return withShop(file, ", gateway: acme") })
		_, err := b.Laptop.Apply(b.Context(), setup.Options{})
		if err == nil || !strings.Contains(err.Error(), "--force") || b.roster().Version != before {
			b.Fatalf("without force: %v, and version %d after %d", err, b.roster().Version, before)
		}

		b.applyFrom(b.Laptop, setup.Options{Force: true})
		b.within(5*time.Minute, "the first domain is still down", b.state(api.Down, Internal))
		b.within(time.Minute, "the new one is being set up", b.state(api.Unknown, "shop.test-internal"))
		time.Sleep(2 * time.Minute)
		if alerts := b.Pager.Incidents(); len(alerts) != 1 || !alerts[0].Open() || len(b.of(incident.TransitionClosed, api.SubjectDelivery)) > 0 {
			b.Fatalf("the incident has not gone on: %+v", alerts)
		}

		b.Tenant.Release()
		b.awaitResolve()
		b.oneOfEach(b.Pager)
	})
}

func TestAHostThatWasOffCatchesUp(t *testing.T) {
	inBubble(t, smallFile+MoreRegions, func(b *bubble) {
		off := []string{"ap-south", "sa-east"}
		for _, region := range off {
			b.must(b.Hosts[region].Stop())
		}

		b.rewrite(func(file string) string { return withShop(file, "") })
		b.applyPartly()
		b.must(b.Tenant.SetPassword("canary", "another password"))
		b.writeSecret("inside", "another password")
		result := b.applyPartly()
		for _, r := range result.Regions {
			if isOff := slices.Contains(off, r.Name); r.Heard == isOff || (r.Version == result.Version) == isOff {
				b.Errorf("apply says %+v", r)
			}
		}

		for _, region := range off {
			b.Hosts[region].Start()
		}
		b.within(time.Minute, "all run the newest version", b.allRun(result.Version))
		b.awaitAllUp()
		b.quiet()
	})
}

// One host lacks its own secret, and another's new port is taken. Only one of three runs the version.
func TestHostsThatCannotRunAVersionKeepTheirVotes(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		old := b.roster().Version
		giveSecret := func(region string) {
			b.must(os.MkdirAll(b.Hosts[region].ConfigPath(), 0o700))
			b.must(b.Hosts[region].WriteSecret(setup.HostSecretsDir, "spare", secret.New(Password)))
		}
		giveSecret("eu-west")
		giveSecret("ap-south")
		squatter, err := b.Hosts["ap-south"].Network().Listen(":9999")
		b.must(err)

		b.must(os.Remove(b.Laptop.ConfigPath(config.SecretsDir, "spare")))
		b.rewrite(func(file string) string { return withShop(file, ", gateway: acme") + "host_secrets: [spare]\n" })
		b.edit("ap-south.monitor.test", `ap-south.monitor.test, listen: "127.0.0.1:9999"`)
		result := b.applyPartly()

		var nodes []api.Node
		b.within(10*time.Second, "all are heard after their restarts", func() bool {
			nodes = b.coordinator("eu-west").Status().Nodes
			return !slices.ContainsFunc(nodes, func(n api.Node) bool { return !n.Fresh })
		})
		for region, why := range map[string]string{"us-east": "spare", "ap-south": "address already in use"} {
			if r := b.regionIn(result, region); r.Version != old || !strings.Contains(r.Problem, why) {
				b.Errorf("apply says %+v, want version %d and %q", r, old, why)
			}
			n := nodes[slices.IndexFunc(nodes, func(n api.Node) bool { return n.Name == region })]
			if n.ConfigVersion != old || !strings.Contains(n.ConfigRefusal, why) {
				b.Errorf("the status says %+v, want version %d and %q", n, old, why)
			}
			if !b.hasMetric(region, "mailquorum_config_reload_failed", 1) || !b.hasMetric(region, "mailquorum_config_version", old) {
				b.Errorf("the metrics of %s do not show it", region)
			}
		}
		if r := b.regionIn(result, "eu-west"); r.Version != result.Version || !b.hasMetric("eu-west", "mailquorum_config_reload_failed", 0) {
			b.Errorf("eu-west should run the version: %+v", r)
		}

		b.closeSMTP()
		if alert := b.awaitAlert(b.Pager, 1); !strings.Contains(alert.Key, "/delivery/acme/") {
			b.Errorf("the alert: %+v", alert)
		}
		b.openSMTP()

		giveSecret("us-east")
		b.within(2*time.Minute, "us-east finds its secret", func() bool { return b.hasMetric("us-east", "mailquorum_config_version", result.Version) })
		b.must(squatter.Close())
		b.within(2*time.Minute, "ap-south finds its port free", b.allRun(result.Version))
		b.awaitResolve()
		b.oneOfEach(b.Pager)
	})
}

// The version moves the host's own key to another pager, and cannot start there, because a port is taken. Root has allowed
// the move, and has put the other pager's key into the file. The old pager must never get that one.
func TestAVersionThatMovesASecretAndCannotStartLeavesTheOldOne(t *testing.T) {
	const oldKey, newKey = "old00000old00000old00000old00000", "new00000new00000new00000new00000"
	inBubble(t, smallFile, func(b *bubble) {
		giveKey := func(h *Host, key string) {
			b.must(os.MkdirAll(h.ConfigPath(), 0o700))
			b.must(h.WriteSecret(setup.HostSecretsDir, "on-call", secret.New(key)))
		}
		for _, h := range b.Hosts {
			giveKey(h, oldKey)
		}
		b.rewrite(func(file string) string { return file + "host_secrets: [on-call]\n" })
		old := b.apply().Version

		for _, h := range b.Hosts {
			squatter, err := h.Network().Listen(":9999")
			b.must(err)
			defer squatter.Close()
			giveKey(h, newKey)
			b.must(os.Remove(h.StatePath("bound/on-call")))
		}
		b.rewrite(func(file string) string { return file + `http: {listen: "127.0.0.1:9999"}` })
		b.edit("on-call.pager.test", "other-team.pager.test")
		b.applyPartly()

		// After a restart, the old key is gone. That host does all else.
		b.restart("ap-south")
		time.Sleep(time.Minute)
		for region := range b.Hosts {
			if !b.hasMetric(region, "mailquorum_config_version", old) {
				b.Errorf("%s does not run version %d", region, old)
			}
		}

		b.kill("us-east")
		b.Pager.Accept(oldKey)
		b.closeSMTP()
		b.awaitAlert(b.Pager, 1)
		time.Sleep(time.Minute)
		if calls := b.Pager.RecordedCalls(); slices.ContainsFunc(calls, func(c pagersim.Call) bool { return !c.Accepted }) {
			b.Errorf("the old pager has got another key: %+v", calls)
		}
	})
}

const apSouth = "  ap-south: {address: ap-south.monitor.test}\n"

func TestALostHostIsAnEditAndApply(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.Hosts["ap-south"].SetDown(true)
		b.must(b.Hosts["ap-south"].Stop())
		delete(b.Hosts, "ap-south")

		b.edit(apSouth, "  ap-east: {address: ap-east.monitor.test}\n")
		b.startCluster()
		if s := b.coordinator("ap-east").Status().Services[0]; s.N != 3 || strings.Contains(s.VoteTable, "ap-south") {
			b.Errorf("the vote:\n%s", s.VoteTable)
		}

		b.must(b.Hosts["eu-west"].Stop()) // so the new host's vote is needed
		b.closeSMTP()
		b.awaitAlert(b.Pager, 1)
		b.openSMTP()
		b.awaitResolve()
		b.oneOfEach(b.Pager)
	})
}

func TestARemovedHostExits(t *testing.T) {
	inBubble(t, smallFile+MoreRegions, func(b *bubble) {
		b.edit(apSouth, "", "  sa-east:  {}\n", "")
		b.apply()

		for _, region := range []string{"ap-south", "sa-east"} {
			h := b.Hosts[region]
			for _, when := range []string{"at once", "after a restart"} {
				b.within(time.Minute, region+" exits "+when, func() bool { return h.Parts().Node == nil })
				err := h.Stop()
				if _, isPermanent := errors.AsType[daemon.PermanentError](err); !isPermanent || !errors.Is(err, setup.ErrRemoved) {
					b.Errorf("%s has ended with %v", region, err)
				}
				h.Start()
			}
			delete(b.Hosts, region)
		}
		b.awaitAllUp()
		b.quiet()
	})
}

// As in CI, which has a checkout and the key, and no state.
func TestApplyNeedsOnlyTheFileItsSecretsAndTheKey(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		key, err := os.ReadFile(b.Laptop.ConfigPath(setup.SigningKeyFile))
		b.must(err)
		checkOut := func(name, file string) *Host {
			h := b.NewHost(name)
			b.must(h.WriteConfig(file))
			b.must(os.WriteFile(h.ConfigPath(setup.SigningKeyFile), key, 0o600))
			return h
		}
		old := b.roster().Version

		result, err := checkOut("ci-1", smallFile).Apply(b.Context(), setup.Options{})
		if err != nil || result.Changed || result.Version != old || !result.IsComplete() {
			b.Errorf("without a change: %+v, %v", result, err)
		}

		ci := checkOut("ci-2", withShop(smallFile, ""))
		b.must(os.Remove(ci.ConfigPath(setup.SigningKeyFile)))
		ci.Getenv = func(name string) string { return map[string]string{"MAILQUORUM_SIGNING_KEY": string(key)}[name] }
		b.applyFrom(ci, setup.Options{})
		b.within(0, "all run the next version", b.allRun(old+1))

		b.edit("gateway: acme", "gateway: acme, title: Office") // the laptop has missed that version
		b.apply()
		b.within(0, "all run the one after", b.allRun(old+2))
		b.awaitAllUp()
		b.quiet()
	})
}
