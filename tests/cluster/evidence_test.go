//go:build !race

package cluster

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// In a monitor's first hour, a gateway holds the mail of 60 domains. The pages must have each message that it holds.
func TestThePagesHaveTheEvidenceOfAllDomains(t *testing.T) {
	const incident = "delivery/acme/1"
	skipIfShort(t)
	inWorld(t, CustomersFile(60), func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		time.Sleep(10 * time.Minute)
		b.Gateway.Set(mailsim.Hold)
		heldSince := map[string]time.Time{} // by Message-ID
		for range 7 * 60 {
			for _, id := range b.Gateway.Undelivered() {
				heldSince[id] = cmp.Or(heldSince[id], time.Now())
			}
			time.Sleep(time.Second)
		}
		time.Sleep(time.Minute)

		// The mail of a domain that has never worked is set aside. It begins no incident, and shows none.
		csv := b.askAsAnn("eu-west", "/api/v1/canaries/"+incident, nil)
		counted := strings.Join(regexp.MustCompile(`(?m)^.*,$`).FindAllString(csv, -1), "\n")
		in, _ := b.coordinator("eu-west").Incident(incident)
		for id, since := range heldSince {
			if since.After(in.Onset.Add(10*time.Second)) && !strings.Contains(csv, id) {
				b.Errorf("the CSV lacks %s, which the gateway has held since %v", id, since)
			}
		}
		if n := in.Mail.NotArrived() + in.Mail.SetAside; n != strings.Count(csv, "\n")-1 || n < len(heldSince)*9/10 {
			b.Errorf("the count is %+v, but the gateway holds %d messages:\n%s", in.Mail, len(heldSince), csv)
		}
		b.wantText("/incidents/"+incident, fmt.Sprint(in.Mail.Counted(), " test messages"), "60 domains problem at Acme")

		// A domain stands among the inferred ones exactly if the gateway holds none of its messages.
		_, names, _ := strings.Cut(b.readText("/"), "Their own test messages show the trouble")
		tested, inferred, _ := strings.Cut(names, "probably stuck")
		for i := 1; i <= 60; i++ {
			if domain := CustomerDomain(i); strings.Contains(tested, domain) != strings.Contains(counted, domain) {
				b.Errorf("%s is in the wrong list; the tested ones are %s", domain, tested)
			}
		}

		customer := regexp.MustCompile(`c\d+\.test`)
		untested := customer.FindString(inferred)
		b.wantText("/?domain="+untested, "59 other domains", "Test messages: none counted")
		for _, domain := range customer.FindAllString(tested, -1) {
			for _, page := range []string{"/reports/", "/support/", "/api/v1/canaries/"} {
				text := strings.ReplaceAll(b.askAsAnn("eu-west", page+incident+"?domain="+domain, nil), domain, "")
				if other := customer.FindString(text); other != "" {
					b.Errorf("%s for %s names %s", page, domain, other)
				}
			}
		}

		// A domain gets another gateway. Its messages are evidence only about the one that they were sent through.
		moved := customer.FindString(tested)
		line := strings.TrimSuffix(moved, ".test") + ", outside: [outside-1, outside-2], gateway: "
		b.edit(line+"acme", line+"globex")
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		movedAt := time.Now().UTC().Format(time.RFC3339)
		time.Sleep(5 * time.Minute)

		lanes := b.askAsAnn("eu-west", "/?find="+moved, nil)
		if !strings.Contains(lanes, "messages/"+moved+"-inbound") {
			b.Errorf("the new gateway's lanes have no inbound message of %s", moved)
		}
		for _, row := range strings.Split(b.askAsAnn("eu-west", "/api/v1/canaries/"+incident+"?domain="+moved, nil), "\n")[1:] {
			if sent, _, isRow := strings.Cut(row, ","); isRow && (sent > movedAt || strings.Contains(lanes, sent)) {
				b.Errorf("this message is shown for the wrong gateway, after the move at %s: %s", movedAt, row)
			}
		}
	})
}
