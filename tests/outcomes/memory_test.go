//go:build !race

package outcomes

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/tests/fake/memnet"
	"mailquorum/tests/fake/testnet"
)

// The race detector itself can crash on a mesh in virtual time (golang/go#78156).
// `make race` plays an outage in real time instead.

func init() { testnet.ReadyDNS() }

// Every story in virtual time, with the timing that users have.
func TestInMemory(t *testing.T) {
	t.Parallel()
	playInMemory(t, Kind{Name: Memory, Timing: roster.DefaultTiming(), Exact: true, Start: func(t testing.TB, _ bool) Provider {
		return startEmbedded(t, memoryNetwork(), "mail.provider.test")
	}}, Stories)
}

func memoryNetwork() Network {
	n := memnet.NewNetwork()
	dial := n.Dial("agent.test")
	return Network{HTTP: "agent.test:9311", Spare: "127.0.0.1:143", Listen: n.Listen,
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }}
}

func playInMemory(t *testing.T, k Kind, stories []Story) {
	for _, s := range stories {
		t.Run(s.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() {
					time.Sleep(2 * time.Minute) // the last timers run out
					synctest.Wait()
				})
				s.PlayOnProvider(t, k)
			})
		})
	}
}
