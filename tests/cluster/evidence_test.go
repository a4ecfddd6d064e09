//go:build !race

package cluster

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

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
		b.awaitAlert(b.Pager, 1)
		time.Sleep(4 * time.Minute)
		held := b.Gateway.Undelivered()
		time.Sleep(time.Minute)

		csv := b.askAsAnn("eu-west", "/api/v1/canaries/"+incident, nil)
		for _, id := range held {
			if !strings.Contains(csv, strings.Trim(id, "<>")) {
				b.Errorf("the CSV lacks %s, which the gateway holds", id)
			}
		}
		in, _ := b.coordinator("eu-west").Incident(incident)
		if n := in.Mail.NotArrived(); n < len(held) || n > b.Gateway.Queue()+3 {
			b.Errorf("%d messages count as not arrived, but the gateway held %d, and now %d", n, len(held), b.Gateway.Queue())
		}
		b.wantText("/incidents/"+incident, fmt.Sprint(in.Mail.Counted(), " test messages"), "60 domains problem at Acme")

		// A domain stands among the inferred ones exactly if the gateway holds none of its messages.
		_, names, _ := strings.Cut(b.readText("/"), "Their own test messages show this")
		tested, inferred, _ := strings.Cut(names, "probably stuck")
		for i := 1; i <= 60; i++ {
			if domain := CustomerDomain(i); strings.Contains(tested, domain) != strings.Contains(csv, domain) {
				b.Errorf("%s is in the wrong list: %s", domain, names)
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

		// A domain that gets another gateway does not bring its held messages along.
		moved := customer.FindString(tested)
		line := strings.TrimSuffix(moved, ".test") + ", outside: [outside-1, outside-2], gateway: "
		b.Gateway.Set(mailsim.Normal)
		b.edit(line+"acme", line+"globex")
		b.apply()
		time.Sleep(time.Minute)
		b.wantText("/?find="+moved, "Globex and tenant.test")
		b.wantNoText("/?find="+moved, "; "+untested, "not arrived; "+moved, "not arrived (a follow-up); "+moved)
	})
}
