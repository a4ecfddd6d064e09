package wire

import (
	"math"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// Worst is a report in which every field takes as much room as it can.
func Worst(nodes, services int) Report {
	const boot, seq, epoch, wall, since = 1 << 53, math.MaxUint32, 1 << 40, 1 << 42, math.MaxUint32
	r := Report{Boot: boot, Seq: seq, Wall: wall, Unjournaled: true, Claim: make([]byte, 32)}
	r.Config = Config{Running: epoch, Refused: epoch, Reason: strings.Repeat("r", MaxRefusal)}
	for i := range nodes {
		r.Echo = append(r.Echo, Echo{Node: uint16(i), Boot: boot, Seq: seq})
	}
	t := Fault{Part: Mailbox, Name: strings.Repeat("n", roster.MaxName), Reason: strings.Repeat("s", maxReason), Since: since, Services: slices.Repeat([]uint16{math.MaxUint16}, maxFaultServices)}
	r.AddFaults(slices.Repeat([]Fault{t}, maxFaults))
	value := strings.Repeat("v", maxValue)
	r.Changes = slices.Repeat([]Change{{Service: math.MaxUint16, Kind: vote.ChangeKind("dmarc"), Route: t.Name, Old: value, New: value, At: wall}}, maxChanges)
	n := uint32(math.MaxUint32)
	for s := range services {
		for q := range questionNames {
			v := Vote{Question: Question(q), Service: uint16(s), Opinion: vote.Down, Epoch: epoch, Reason: vote.NoData, Stage: probes.StageRetrieve,
				Code: 559, Enhanced: "5.999.99999", Since: wall, Weight: math.MaxUint16}
			if Question(q) != Account {
				v.Suspects = math.MaxUint8
				v.MXUnchanged = true
				v.Reply = strings.Repeat("r", maxReply)
				v.Refuser = t.Name
			}
			if Question(q) == Delivery {
				v.Last, v.Arrived, v.Routes = wall, wall, []string{t.Name}
				const m = math.MaxUint16
				v.Recent = vote.Recent{OnTime: m, Delayed: m, Due: m, Lost: m, Backlog: m, Delay: time.Hour, Slowest: time.Hour, Usual: time.Hour}
				v.Count = Count{Sent: n, Delivered: n, Late: n, Failed: n, Lost: n, Pending: n, Unknown: n}
			}
			r.Votes = append(r.Votes, v)
		}
	}
	return r
}
