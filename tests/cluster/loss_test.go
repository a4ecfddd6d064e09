//go:build !race

package cluster

import (
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// The simulator's figure for a loss of 30 % is a mean of at most 28 minutes. A single play can take hours, so this
// only prints the mean of its ten plays, and wants seven of them to alert within an hour.
func TestAPartialLossWakesSomebody(t *testing.T) {
	skipIfShort(t)
	t.Parallel()

	const plays = 10
	var mean time.Duration
	var withinAnHour int
	for play := range uint64(plays) {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			playIn(t, dir, dayFile, func(b *bubble) {
				r := rand.New(rand.NewPCG(*firstOf, play))
				b.startCluster()
				b.spendFollowUps(r)

				began := time.Now()
				for len(b.Pager.Incidents()) == 0 && time.Since(began) < 4*time.Hour {
					b.hitShare(r, mailsim.Drop, 0.3)
				}
				b.Logf("the play has ended after %v", time.Since(began).Round(time.Second))
				if time.Since(began) < time.Hour {
					b.awaitAlerts(0, b.Pager, api.SubjectDelivery, 1, open)
					withinAnHour++
				}
				mean += time.Since(began) / plays
			})
		})
	}

	t.Logf("the alert comes after %v on average", mean.Round(time.Second))
	if withinAnHour < 7 {
		t.Errorf("%d of %d plays alert within an hour, want at least 7", withinAnHour, plays)
	}
}

// Half of the mail is lost here, since the time for a smaller share varies too much to judge a single play.
func TestAPartialLossWakesSomebodyOnAnUntidyDay(t *testing.T) {
	skipIfShort(t)
	t.Parallel()

	for name, s := range untidyDays {
		t.Run(name, func(t *testing.T) {
			inBubble(t, dayFile, func(b *bubble) {
				time.Sleep(time.Hour)
				s.before(b)

				r := rand.New(rand.NewPCG(*firstOf, 0))
				began, earlier := time.Now(), len(b.Pager.Incidents())
				loseUntil := func(age time.Duration) {
					for time.Since(began) < age {
						b.hitShare(r, mailsim.Drop, 0.5)
					}
				}
				loseUntil(3 * time.Minute)
				s.during(b)
				loseUntil(time.Hour)

				alerts := b.Pager.Incidents()[earlier:]
				if len(alerts) == 0 {
					b.Fatal("an hour of loss has woken nobody")
				}
				for _, a := range alerts {
					b.Logf("after %v: %s", a.Opened.Sub(began).Round(time.Second), a.Summary)
				}
			})
		})
	}
}

// hitShare applies a mode to a random share of the inbound mail for a second.
func (b *bubble) hitShare(r *rand.Rand, mode mailsim.Mode, share float64) {
	for range 10 {
		if r.Float64() < share {
			b.Gateway.Set(mode, mailsim.In)
		}
		time.Sleep(time.Second / 10)
		b.Gateway.Set(mailsim.Normal, mailsim.In)
	}
}

// spendFollowUps lets single messages be slow until the regions have sent as many inbound follow-ups as they do on a
// healthy day at a real provider.
func (b *bubble) spendFollowUps(r *rand.Rand) {
	for b.countInboundFollowUps() < 100 {
		for range 60 {
			b.hitShare(r, mailsim.LateDelivery(40*time.Second), 0.3)
		}
	}
	time.Sleep(20 * time.Minute)
	b.Logf("%d follow-ups are spent", b.countInboundFollowUps())
	b.wantNoAlert()
}

var inboundFollowUps = regexp.MustCompile(`mailquorum_canaries_sent_total\{.*"inbound",kind="follow_up".*\} (\d+)`)

func (b *bubble) countInboundFollowUps() (sum int) {
	for _, h := range b.Hosts {
		var text strings.Builder
		h.Parts().Node.Metrics.WritePrometheus(&text)
		n, err := strconv.Atoi(inboundFollowUps.FindStringSubmatch(text.String())[1])
		b.must(err)
		sum += n
	}
	return sum
}
