//go:build !race

package cluster

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// outages returns the ID and state of each delivery incident at a coordinator, sorted.
func (b *bubble) outages(region string) (all []string) {
	for _, in := range b.coordinator(region).Incidents() {
		if in.IsDelivery() {
			all = append(all, in.ID+" "+string(in.State))
		}
	}
	slices.Sort(all)
	return all
}

// invite adds a region to the laptop's file, and returns its invitation, which lasts ten minutes.
func (b *bubble) invite(line string) *setup.Invitation {
	b.Helper()
	b.rewrite(func(file string) string { return file + line })
	invitations, err := b.Laptop.Invite(b.Context(), setup.InviteOptions{Validity: 10 * time.Minute})
	if err != nil || len(invitations) != 1 {
		b.Fatalf("%d invitations, %v", len(invitations), err)
	}
	return invitations[0]
}

// joinNewHost starts a new host with an invitation.
func (b *bubble) joinNewHost(name string, inv *setup.Invitation) *Host {
	b.Helper()
	h := b.NewHost(name)
	b.must(h.Join(inv))
	b.Hosts[name] = h
	h.Start()
	return h
}

// wantVoters fails the test unless each coordinator counts n regions.
func (b *bubble) wantVoters(n int) {
	b.Helper()
	if !b.IsShownByAll(func(s api.Service) bool { return s.N == n }) {
		b.Errorf("want %d regions in the vote:\n%s", n, b.drawVotes())
	}
}

// wantShutOut fails the test if the coordinators accept an invitation, or a host that has used it gets a job.
func (b *bubble) wantShutOut(h *Host, inv *setup.Invitation) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), time.Second)
	defer cancel()
	if err := setup.TryInvitation(ctx, h.Network().Dial, inv); !errors.Is(err, mesh.ErrRefused) {
		b.Errorf("the coordinators answer the invitation with %v", err)
	}

	time.Sleep(time.Minute)
	state, err := h.ReadState()
	b.must(err)
	if h.Parts().Agent != nil || state.Newest.Version != inv.Bundle.Version {
		b.Errorf("%s has a job, or has got version %d", h.Name, state.Newest.Version)
	}
}

func TestAClusterStartsFromALaptop(t *testing.T) {
	skipIfShort(t)
	inWorld(t, smallFile, func(b *bubble) {
		b.must(b.StartHosts(b.Context(), b.Laptop))
		time.Sleep(12 * time.Minute) // nobody is in a hurry
		for region, h := range b.Hosts {
			if p := h.Parts(); p.Node == nil || p.Agent != nil || p.Coordinator != nil {
				b.Errorf("before apply, %s should run without a job: %+v", region, p)
			}
		}

		b.apply()
		b.awaitAllUp()
		b.wantVoters(3)
		b.quiet()

		browser := http.Client{Transport: &http.Transport{DialContext: b.Network.Dial("browser.test"), DisableKeepAlives: true}}
		b.Network.Alias("evil.test", "eu-west.monitor.test")
		for name, want := range map[string]int{"eu-west.monitor.test": http.StatusOK, "evil.test": http.StatusMisdirectedRequest} {
			answer, err := browser.Get("http://" + name + ":9310/")
			b.must(err)
			answer.Body.Close()
			if answer.StatusCode != want {
				b.Errorf("the status page answers %s with %s", name, answer.Status)
			}
		}

		absent := []string{b.Laptop.State}
		for _, h := range b.Hosts {
			absent = append(absent, h.File, h.ConfigPath(setup.SigningKeyFile))
		}
		for _, path := range absent {
			if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
				b.Errorf("%s should not exist: %v", path, err)
			}
		}
	})
}

func TestGrowingFromAloneKeepsHistoryAndTheOpenIncident(t *testing.T) {
	skipIfShort(t)
	alone, _, _ := strings.Cut(smallFile, "regions:")
	inWorld(t, smallFile, func(b *bubble) {
		first := b.NewHost("eu-west")
		b.Hosts["eu-west"] = first
		b.must(first.WriteConfig(alone))
		first.Start()
		b.awaitAllUp()

		b.Tenant.Set(mailsim.Hold)
		alert := b.awaitAlert(b.Pager, 1)
		before, err := b.coordinator("eu-west").Report("delivery/acme/1", "")
		if err != nil || len(before.Canaries) == 0 {
			b.Fatalf("the report has %d canaries, %v", len(before.Canaries), err)
		}

		b.must(first.WriteConfig(smallFile))
		b.must(b.StartHosts(b.Context(), first))
		b.applyFrom(first, setup.Options{Force: true})
		b.within(5*time.Minute, "the outage at three coordinators", func() bool { return len(b.Coordinators()) == 3 && b.state(api.Down)() })
		b.wantVoters(3)
		time.Sleep(2 * time.Minute)
		if alerts := b.Pager.Incidents(); len(alerts) != 1 || !alerts[0].Open() {
			b.Fatalf("%s has not gone on alone: %+v", alert.Key, alerts)
		}

		b.Tenant.Release()
		b.awaitResolve()
		b.oneOfEach(b.Pager)
		for region, h := range b.Hosts {
			if got := b.outages(region); !slices.Equal(got, []string{"delivery/acme/1 closed"}) {
				b.Errorf("%s has %v", region, got)
			}
			if _, found, err := h.Parts().History.FindCanary(before.Canaries[0].ID); !found {
				b.Errorf("%s lacks a canary from the time alone (%v)", region, err)
			}
		}

		// The minutes that one host has measured stay known.
		b.awaitSameHistory()
		accounts, err := b.coordinator("us-east").SLA(thisMonth(), Domain)
		if b.must(err); accounts[0].Unknown > 1 {
			b.Errorf("%+v", accounts[0])
		}
	})
}

func TestALostSigningKeyCostsNoHistory(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.outageAndBack(2*time.Minute, b.closeSMTP, b.openSMTP)

		signer := b.Hosts["eu-west"]
		b.must(signer.WriteConfig(smallFile))
		invitations, err := signer.Invite(b.Context(), setup.InviteOptions{NewKey: true})
		if err != nil || len(invitations) != 2 {
			b.Fatalf("%d invitations, %v", len(invitations), err)
		}
		for _, inv := range invitations {
			time.Sleep(time.Minute)
			b.must(b.Hosts[inv.Region].Join(inv))
		}
		b.within(time.Minute, "all run the new key's version", b.allRun(invitations[0].Bundle.Version))

		b.edit("gateway: acme", "gateway: acme, title: Stolen")
		if _, err := b.Laptop.Apply(b.Context(), setup.Options{}); !errors.Is(err, setup.ErrUnreachable) {
			b.Errorf("the old key applies: %v", err)
		}
		b.must(signer.WriteConfig(edited(smallFile, "gateway: acme", "gateway: acme, title: Office")))
		b.applyFrom(signer, setup.Options{})
		b.awaitAllUp()

		for region := range b.Hosts {
			if got := b.outages(region); !slices.Equal(got, []string{"delivery/acme/1 closed"}) {
				b.Errorf("%s has %v", region, got)
			}
		}
		b.closeSMTP()
		if alert := b.awaitAlert(b.Pager, 2); !strings.HasSuffix(alert.Key, "/delivery/acme/2") {
			b.Errorf("the next alert is %s", alert.Key)
		}
	})
}

const saEast = "  sa-east: {}\n"

func TestAnExpiredInvitationAdmitsNobody(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		inv := b.invite(saEast)
		early := b.NewHost("sa-east")
		b.must(early.Join(inv))
		time.Sleep(11 * time.Minute)

		if err := b.NewHost("late").Join(inv); err == nil || !strings.Contains(err.Error(), "expired") {
			b.Errorf("joining late: %v", err)
		}
		b.Hosts["sa-east"] = early
		early.Start()
		if r := b.regionIn(b.applyPartly(), "sa-east"); r.Stage != setup.Expired || !strings.Contains(r.Problem, "region add") {
			b.Errorf("apply says %+v", r)
		}
		b.wantShutOut(early, inv)
		b.wantVoters(3)

		b.must(early.Join(b.invite("")))
		b.apply()
		b.wantVoters(4)
		b.quiet()
	})
}

func TestAnInvitationAdmitsOneHost(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		inv := b.invite(saEast)
		b.joinNewHost("sa-east", inv)
		b.apply()

		b.wantShutOut(b.joinNewHost("second", inv), inv)
		b.awaitAllUp()
		b.wantVoters(4)
		b.quiet()
	})
}

func TestARevokedInvitationAdmitsNobody(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		inv := b.invite(saEast)
		b.edit(saEast, "")
		b.apply()

		b.wantShutOut(b.joinNewHost("sa-east", inv), inv)
		b.wantVoters(3)
		b.quiet()
	})
}

// On a busy host, a coordinator fails to call the joiner for some seconds, while it changes to the new version.
// Here the joiner's port is forwarded late, which has the same effect.
func TestAJoinerIsAdmittedIfCallsFailOnlyAtFirst(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		h := b.joinNewHost("sa-east", b.invite(`  sa-east: {address: sa-east.monitor.test, mesh_listen: ":7000"}`+"\n"))
		forwarding := time.AfterFunc(15*time.Second, func() { b.forwardPort(h, ":7946", h.Name+":7000") })
		defer forwarding.Stop()

		b.apply()
		b.wantVoters(4)
	})
}

// The only member is away while the joiners get the version with their own keys. It then refuses those keys, so only
// apply can bring it that version. A port that opens late keeps apply checking the links until the member is back.
func TestAMemberThatMissedTheJoinersKeysGetsThemFromApply(t *testing.T) {
	skipIfShort(t)
	alone, _, _ := strings.Cut(smallFile, "regions:")
	file := edited(smallFile, "ap-south.monitor.test", `ap-south.monitor.test, mesh_listen: ":7000"`)
	inWorld(t, file, func(b *bubble) {
		first := b.NewHost("eu-west")
		b.Hosts["eu-west"] = first
		b.must(first.WriteConfig(alone))
		first.Start()
		b.awaitAllUp()

		b.must(first.WriteConfig(file))
		b.must(b.StartHosts(b.Context(), first))
		time.Sleep(10 * time.Second)
		b.must(first.Stop())
		late := b.Hosts["ap-south"]
		back := time.AfterFunc(25*time.Second, func() {
			first.Start()
			time.Sleep(2 * time.Second)
			b.forwardPort(late, ":7946", late.Name+":7000")
		})
		defer back.Stop()

		b.applyFrom(first, setup.Options{})
		b.wantVoters(3)
	})
}

func TestAJoinerAtWhoseAddressAnotherKeyAnswersIsNotAdmitted(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		h := b.joinNewHost("sa-east", b.invite(`  sa-east: {address: sa-east.monitor.test, mesh_listen: ":7000"}`+"\n"))
		go b.forwardPort(h, ":7946", b.Hosts["eu-west"].Name+":7946")

		r := b.regionIn(b.applyPartly(), "sa-east")
		if r.Stage != setup.OnTrial || !strings.Contains(r.Problem, "it has another key") {
			b.Errorf("apply says %+v, want it on trial because of its key", r)
		}
	})
}

// forwardPort passes the connections to one port of a host on to an address, until the test ends.
func (b *bubble) forwardPort(h *Host, from, to string) {
	l, err := h.Network().Listen(from)
	if err != nil {
		b.Error(err)
		return
	}
	context.AfterFunc(b.Context(), func() { l.Close() })

	pipe := func(dst, src net.Conn) {
		io.Copy(dst, src)
		dst.Close()
	}
	for {
		in, err := l.Accept()
		if err != nil {
			return
		}
		out, err := b.Network.Dial(h.Name)(b.Context(), "tcp", to)
		if err != nil {
			in.Close()
			continue
		}
		go pipe(in, out)
		go pipe(out, in)
	}
}

func TestAJoinerThatDoesNotWorkIsNotAdmitted(t *testing.T) {
	for name, c := range map[string]struct {
		line    string
		cutFrom []string
		problem string
	}{
		"its canaries fail":  {saEast, []string{tenantHost}, "test messages"},
		"its port is closed": {`  sa-east: {address: sa-east.monitor.test, mesh_listen: ":7000"}` + "\n", nil, "cannot reach sa-east"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, smallFile, func(b *bubble) {
				h := b.joinNewHost("sa-east", b.invite(c.line))
				for _, other := range c.cutFrom {
					b.Network.Cut(h.Name, other, true)
				}

				if r := b.regionIn(b.applyPartly(), "sa-east"); r.Stage != setup.OnTrial || !strings.Contains(r.Problem, c.problem) {
					b.Errorf("apply says %+v, want it on trial because of %q", r, c.problem)
				}
				time.Sleep(12 * time.Minute)
				b.wantVoters(3)
				b.quiet()
				if len(b.transitions)+len(b.Room.Messages()) > 0 {
					b.Errorf("the joiner has raised %+v, %q", b.transitions, b.Room.Messages())
				}

				for _, other := range c.cutFrom {
					b.Network.Cut(h.Name, other, false)
				}
				b.rewrite(func(file string) string { return strings.Replace(file, `, mesh_listen: ":7000"`, "", 1) })
				time.Sleep(8 * time.Minute) // good canaries outweigh the failures
				b.apply()
				b.wantVoters(4)
				b.quiet()
			})
		})
	}
}
