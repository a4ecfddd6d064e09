//go:build !race

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

const publicPort = "http: {public_listen: \":9312\"}\n"

// readPublicStates returns the headline and the components of a domain's public view.
func (b *bubble) readPublicStates(domain string) string {
	var summary struct {
		Status     struct{ Description string }
		Components []struct{ Name, Status, Description string }
	}
	_, _, body := b.fetch("9312", "/domains/"+domain+"/api/v2/summary.json")
	b.must(json.Unmarshal([]byte(body), &summary))
	return fmt.Sprint(summary)
}

// applyUnnoticed applies the file, and wants the public views of the first customers to stay as they are.
func (b *bubble) applyUnnoticed(customers int, state string) {
	ctx, stop := context.WithCancel(b.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()

	for i := 1; i <= customers; i++ {
		began, before := time.Now(), b.readPublicStates(CustomerDomain(i))
		if !strings.Contains(before, state) {
			b.Fatalf("before the apply, customer %d reads %s, want %q", i, before, state)
		}
		readers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(3 * time.Second) {
				if got := b.readPublicStates(CustomerDomain(i)); got != before {
					b.Errorf("after %v, customer %d reads %s, want %s", time.Since(began), i, got, before)
					return
				}
			}
		})
	}
	b.apply()

	if code, _, _ := b.fetch("9312", "/domains/"+CustomerDomain(customers+1)+"/"); code != http.StatusNotFound {
		b.Errorf("the view of the removed customer has status %d, want 404", code)
	}
	time.Sleep(90 * time.Second)
}

func TestApplyDoesNotShowInPublic(t *testing.T) {
	const n = 12
	skipIfShort(t)
	inWorld(t, CustomersFile(n)+publicPort, func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		time.Sleep(time.Hour)
		b.rewrite(func(string) string { return CustomersFile(n-1) + publicPort })
		b.applyUnnoticed(n-1, "Email works.")

		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitAlert(b.Pager, 1)
		time.Sleep(10 * time.Minute)
		b.rewrite(func(string) string { return CustomersFile(n-2) + publicPort })
		b.applyUnnoticed(n-2, "Incoming email is stuck")

		b.restart(measured)
		if got := b.readPublicStates(CustomerDomain(1)); !strings.Contains(got, "unknown") {
			b.Errorf("a host that was off says %s, want that it does not know", got)
		}
	})
}

func TestAReloadOfOneHostDoesNotShowInPublic(t *testing.T) {
	onOneHost(t, publicPort+File, func(b *bubble, h *Host) {
		time.Sleep(10 * time.Minute)
		before, old := b.readPublicStates(Domain), h.Parts().Coordinator

		b.must(h.RequestReload())
		for range 90 {
			time.Sleep(time.Second)
			if got := b.readPublicStates(Domain); got != before {
				b.Fatalf("the public reads %s, want %s", got, before)
			}
		}
		if h.Parts().Coordinator == old {
			b.Error("the host has not reloaded")
		}
	})
}
