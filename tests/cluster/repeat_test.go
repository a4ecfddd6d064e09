//go:build !race

package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/telemetry"
)

// repaired is how many messages nodes have sent again because another one lacked them.
func (b *bubble) repaired() (n int) {
	b.Helper()
	add := func(m *telemetry.Metrics) {
		const name = "\nmailquorum_mesh_recovered_messages_total "
		var text bytes.Buffer
		m.WritePrometheus(&text)
		_, rest, found := bytes.Cut(text.Bytes(), []byte(name))
		one := 0
		if _, err := fmt.Fscan(bytes.NewReader(rest), &one); !found || err != nil {
			b.Fatalf("no %s: %v", name, err)
		}
		n += one
	}
	for _, h := range b.Hosts {
		add(h.Parts().Node.Metrics)
	}
	return n
}

// Agents and coordinators once retained different records, receipts and remarks. Each kept offering
// messages that the others had dropped. After ten outages that cost 24 kB a second per node, on a
// healthy cluster.
func TestNobodyRepeatsWhatIsOver(t *testing.T) {
	inBubble(t, smallFile+MoreRegions, func(b *bubble) {
		b.closeSMTP()
		b.within(3*time.Minute, "outage", b.state(api.Down))
		b.awaitAlert(b.Pager, 1)
		b.openSMTP()
		b.within(30*time.Minute, "closed", b.state(api.Up))
		b.within(5*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[0].Open() })
		c := b.coordinator("eu-west")
		if _, err := c.AddRemark(api.Remark{Kind: api.Note, Incident: c.Incidents()[0].ID, Author: "me", Text: "mended"}); err != nil {
			b.Fatal(err)
		}
		time.Sleep(time.Minute)
		before := b.repaired()
		time.Sleep(time.Minute)
		if n := b.repaired() - before; n > 60 { // a single message on which nodes differ makes 200
			b.Errorf("%d messages were sent again in a minute in which nothing happened", n)
		}
	})
}
