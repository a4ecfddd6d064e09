//go:build !race

package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/cluster/node"
)

func TestANewTitleNeedsNoRestart(t *testing.T) {
	inWorld(t, CustomersFile(2)+publicPort, func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		time.Sleep(time.Minute)
		before := map[string]*node.Node{}
		for _, region := range b.Regions() {
			before[region] = b.Hosts[region].Parts().Node
		}
		wantRestarts := func(when string, want bool) {
			for region, n := range before {
				if got := b.Hosts[region].Parts().Node != n; got != want {
					b.Errorf("%s has started again %s: %v, want %v", region, when, got, want)
				}
			}
		}
		wantTitle := func(when, title string) {
			if _, _, page := b.fetch("9312", "/domains/"+CustomerDomain(1)+"/"); !strings.Contains(page, title) {
				b.Errorf("%s, the public page lacks %q:\n%s", when, title, page)
			}
		}

		wantTitle("at first", CustomerDomain(1))
		b.edit("account: c001", "title: Harbour Dental, account: c001")
		b.apply()
		wantRestarts("for a title", false)
		wantTitle("after the apply", "Harbour Dental")

		text := api.Remark{Kind: api.Announcement, Author: "ann", Text: "Harbour Dental is moving.", From: time.Now(), Until: time.Now().Add(time.Hour)}
		if _, err := b.coordinator(measured).AddRemark(text); !errors.Is(err, api.ErrNamesCustomer) {
			b.Errorf("an announcement to all that has the new title: got the error %v, want %v", err, api.ErrNamesCustomer)
		}

		b.edit("Harbour Dental", "Mill Lane Bakery", "name: demo", "name: demo\nzone: Europe/London")
		b.apply()
		wantRestarts("for a title and a zone", true)
		wantTitle("after both", "Mill Lane Bakery")
	})
}
