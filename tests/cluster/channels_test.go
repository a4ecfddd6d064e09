//go:build !race

package cluster

import (
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// recordedHook keeps the bodies of the requests that it gets.
type recordedHook struct {
	mu     sync.Mutex
	bodies []string
}

func (h *recordedHook) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bodies = append(h.bodies, string(body))
}

func (h *recordedHook) find(text string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.bodies), func(body string) bool { return !strings.Contains(body, text) })
}

// serveHook serves the destination of that name, and writes its secret on a host.
func (b *bubble) serveHook(on *Host, name string) *recordedHook {
	h := &recordedHook{}
	b.must(b.serveHTTPS(name+".test", h))
	b.must(on.WriteSecret(config.SecretsDir, name, secret.New("https://"+name+".test/hook")))
	return h
}

// newLoneHost returns the only host of a monitor, which has not started yet.
func (b *bubble) newLoneHost(file string) *Host {
	alone, _, _ := strings.Cut(file, "regions:")
	h := b.NewHost(measured)
	b.Laptop, b.Hosts[measured] = h, h
	b.must(h.WriteConfig(alone))
	return h
}

func TestOnlyAWebhookThatMergesByKeyGetsItsAlertAgain(t *testing.T) {
	skipIfShort(t)
	file := edited(oftenFile, "page: [on-call, room]", "page: [on-call, merging, plain]", "destinations:\n", "destinations:\n"+
		"  merging: {type: webhook, allow: [10.0.0.0/8], merges_by_key: true}\n  plain: {type: webhook, allow: [10.0.0.0/8]}\n")
	inWorld(t, file, func(b *bubble) {
		host := b.newLoneHost(file)
		merging, plain := b.serveHook(host, "merging"), b.serveHook(host, "plain")
		host.Start()
		b.awaitAllUp()

		b.stopMail()
		time.Sleep(41 * time.Minute)
		type message struct {
			GroupKey          string
			CommonAnnotations struct{ Summary string }
		}
		var got []message
		for _, body := range merging.find(`"firing"`) {
			var m message
			b.must(json.Unmarshal([]byte(body), &m))
			got = append(got, m)
		}
		if len(got) != 3 || got[1] != got[0] || got[2] != got[0] {
			b.Errorf("the webhook that merges has %+v, want the same alert three times", got)
		}
		if n := len(plain.find(`"firing"`)); n != 1 {
			b.Errorf("the other webhook has got the alert %d times, want once", n)
		}
	})
}

// The pager has closed the alert while the host was off. It must return only if mail still fails.
func TestAHostThatWasOffRepeatsOnlyWhatIsStillTrue(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, isMended := range map[string]bool{"mended": true, "not mended": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, hourlyFile, func(b *bubble) {
				host := b.startAlone(hourlyFile)
				b.stopMail()
				b.must(host.Stop())
				b.closeAtPager()
				if isMended {
					b.openSMTP()
				}

				time.Sleep(90 * time.Minute)
				host.Start()
				time.Sleep(10 * time.Minute)
				if hasReturned := len(b.Pager.Incidents()) > 1; hasReturned == isMended {
					b.Errorf("the pager has %+v", b.Pager.Incidents())
				}
			})
		})
	}
}

// wantNoClearSecret fails the test if a file in a host's state directory holds a secret in the clear.
func (b *bubble) wantNoClearSecret(h *Host, value string) {
	b.Helper()
	b.must(filepath.WalkDir(h.State, func(path string, d fs.DirEntry, err error) error {
		if content, _ := os.ReadFile(path); strings.Contains(string(content), value) {
			b.Errorf("%s holds the secret", path)
		}
		return err
	}))
}

func TestAReplacedPagerIsResolvedAfterARestart(t *testing.T) {
	inBubble(t, hourlyFile, func(b *bubble) {
		b.stopMail()
		b.edit("on-call.pager.test", "other-team.pager.test")
		b.writeSecret("on-call", secrets["other-team"])
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		b.within(2*time.Minute, "the alert at the new pager", func() bool { return hasOpenOutage(b.OtherTeam) })

		b.restartHosts()
		time.Sleep(3 * time.Minute)
		b.wantNoClearSecret(b.Hosts[measured], secrets["on-call"])
		if left := b.coordinator(measured).Status().Orphaned; left != nil || !hasOpenOutage(b.Pager) {
			b.Errorf("during the outage, the old pager has %+v, and the status asks to close %+v", b.Pager.Incidents(), left)
		}

		b.openSMTP()
		b.awaitResolve()
		b.oneOfEach(b.Pager)
		b.oneOfEach(b.OtherTeam)

		b.closeSMTP()
		b.awaitAlert(b.OtherTeam, 2)
		b.oneOfEach(b.Pager)
	})
}

// The file is edited while the only host is off. A key that is the host's own is never written to the state directory,
// so a person has to close that alert.
func TestAPagerIsReplacedWhileTheHostIsOff(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, isOwn := range map[string]bool{"a shared key": false, "the host's own key": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, hourlyFile, func(b *bubble) {
				host := b.newLoneHost(hourlyFile)
				if isOwn {
					b.must(host.WriteSecret(setup.HostSecretsDir, "on-call", secret.New(secrets["on-call"])))
				}
				host.Start()
				b.awaitAllUp()
				b.stopMail()

				b.must(host.Stop())
				b.edit("on-call.pager.test", "other-team.pager.test")
				host.Start()
				b.within(5*time.Minute, "the alert at the new pager", func() bool { return hasOpenOutage(b.OtherTeam) })

				b.mendAndCount(b.OtherTeam, 1)
				time.Sleep(3 * time.Minute)
				left := b.coordinator(measured).Status().Orphaned
				if hasOpenOutage(b.Pager) != isOwn || (left != nil) != isOwn {
					b.Errorf("the old pager has %+v, and the status asks to close %+v", b.Pager.Incidents(), left)
				}
			})
		})
	}
}

func TestTeamsGetsOneQuietMessageAMonth(t *testing.T) {
	skipIfShort(t)
	file := edited(hourlyFile, "destinations:\n", "destinations:\n  teams: {type: teams, allow: [10.0.0.0/8]}\n")
	inWorld(t, file, func(b *bubble) {
		teams := b.serveHook(b.Laptop, "teams")
		b.startCluster()
		time.Sleep(10 * time.Minute)

		wantMessages := func(when string, want int) {
			b.Helper()
			if all, monthly := teams.find(""), teams.find("Monthly message"); len(all) != want || len(monthly) != want {
				b.Fatalf("%s, Teams has %q, want %d monthly messages", when, all, want)
			}
		}
		stayOffUntil := func(month time.Month, day, hour, minute int) {
			for _, h := range b.Hosts {
				b.must(h.Stop())
			}
			time.Sleep(time.Until(time.Date(time.Now().Year(), month, day, hour, minute, 0, 0, time.UTC)))
			for _, h := range b.Hosts {
				h.Start()
			}
			time.Sleep(7 * time.Minute)
		}

		stayOffUntil(time.February, 1, 11, 50)
		wantMessages("before it is due", 0)
		time.Sleep(12 * time.Minute)
		wantMessages("after noon on the first", 1)
		stayOffUntil(time.February, 5, 0, 0)
		wantMessages("after a restart", 1)
		stayOffUntil(time.March, 3, 0, 0)
		wantMessages("after the hosts were off on the first", 2)

		if b.Room.has("Monthly") {
			b.Errorf("the room in Slack has %q", b.Room.Messages())
		}
		b.quiet()
	})
}

// mailAlerts returns how many mails about an outage have arrived.
func (b *bubble) mailAlerts() int {
	return len(slices.DeleteFunc(b.tickets(), func(subject string) bool { return !strings.Contains(subject, "] critical: ") }))
}

// The gateway holds one direction, and the other twelve seconds later. So some accounts still look sound.
func TestAMailAlertGoesAroundAnOutageThatSpreads(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	file := edited(CustomersFile(3), "name: demo\n", "name: demo\ninterval: 30s\n",
		"room:    {type: slack, allow: [10.0.0.0/8]}", "ops: {type: mail, to: spare@outside-1.test}",
		"page: [on-call, room], ticket: [room]", "page: [on-call, ops], ticket: [ops], for: 0s")
	file = strings.NewReplacer("{username:", "{daily_limit: 0, username:", "[outside-1, outside-2]", "[outside-2]").Replace(file)

	for _, first := range []string{mailsim.Out, mailsim.In} {
		for _, delay := range []time.Duration{0, 10 * time.Second, 20 * time.Second} {
			t.Run(first+"/"+delay.String(), func(t *testing.T) {
				inWorld(t, file, func(b *bubble) {
					b.startAlone(file)
					time.Sleep(time.Minute + delay)
					b.Gateway.Set(mailsim.Hold, first)
					time.Sleep(12 * time.Second)
					b.Gateway.Set(mailsim.Hold)

					b.awaitAlert(b.Pager, 1)
					b.within(30*time.Second, "the first alert by mail", func() bool { return b.mailAlerts() > 0 })
				})
			})
		}
	}
}

// Both directions are stuck, as if the gateway held them. But the test mailbox can still reach all other providers.
func TestAMailAlertGoesAroundAnOutsideProviderThatHoldsMail(t *testing.T) {
	skipIfShort(t)
	file := edited(withTickets(File), "[outside-1, outside-2]", "[outside-2]", "page: [on-call]", "page: [on-call, tickets]")
	inWorld(t, file, func(b *bubble) {
		b.startAlone(file)
		b.Outside2.Set(mailsim.Hold)
		b.within(20*time.Minute, "the alert", func() bool { return hasOpenOutage(b.Pager) })
		b.within(30*time.Second, "the alert by mail", func() bool { return b.mailAlerts() > 0 })
	})
}

func TestAMailedTicketGoesAroundAnOutsideProviderThatHoldsMail(t *testing.T) {
	skipIfShort(t)
	file := edited(withTickets(File), "[outside-1, outside-2]", "[outside-2]")
	inWorld(t, file, func(b *bubble) {
		b.startAlone(file)
		b.Outside2.Set(mailsim.Hold)
		b.within(20*time.Minute, "the alert", func() bool { return hasOpenOutage(b.Pager) })
		b.silenceAll(time.Hour)
		b.within(30*time.Second, "the ticket by mail", func() bool { return len(b.tickets()) > 0 })
	})
}

// The outside accounts only receive, so the test mailbox is the only sender.
func TestAMailAlertThatCanOnlyBeHeldIsNotCountedAsSent(t *testing.T) {
	skipIfShort(t)
	file := edited(File, "smtp: mail.outside-1.test, ", "", "smtp: mail.outside-2.test, ", "",
		"room:    {type: slack, allow: [10.0.0.0/8]}", "ops: {type: mail, to: spare@outside-1.test, fallback: on-call}",
		"page: [on-call, room], ticket: [room]", "page: [ops], ticket: [ops]")
	inWorld(t, file, func(b *bubble) {
		b.startAlone(file)
		b.Gateway.Set(mailsim.Hold)
		b.within(20*time.Minute, "the alert at the fallback", func() bool { return hasOpenOutage(b.Pager) })
		if in := b.coordinator(measured).Incidents()[0]; b.mailAlerts() > 0 || len(in.AlertedThrough([]string{"ops"})) > 0 {
			b.Errorf("the mailbox has %q, and the timeline %+v", b.tickets(), in.Timeline)
		}

		b.Gateway.Release()
		b.within(30*time.Minute, "the resolve by mail", func() bool {
			return slices.ContainsFunc(b.tickets(), func(s string) bool { return strings.Contains(s, "] resolved: example.test") })
		})
	})
}
