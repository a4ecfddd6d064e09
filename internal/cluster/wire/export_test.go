package wire

import (
	"math"
	"slices"
	"strings"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Worst is a report in which every field takes as much room as it can.
func Worst(nodes, services int) NodeState {
	const boot, seq, epoch, wall, since = 1 << 53, math.MaxUint32, 1 << 40, 1 << 42, math.MaxUint32
	r := NodeState{Boot: boot, Seq: seq, Wall: wall, Unjournaled: true, Claim: make([]byte, 32)}
	r.Config = Config{Running: epoch, Refused: epoch, Reason: strings.Repeat("r", MaxRefusal)}
	for i := range nodes {
		r.Echo = append(r.Echo, Echo{Node: uint16(i), Boot: boot, Seq: seq})
	}
	text := strings.Repeat("s", probes.MaxServerText)
	t := vote.Fault{Part: vote.PartMailbox, Name: strings.Repeat("n", roster.MaxName), Reason: text, Hint: text, Since: since, Services: slices.Repeat([]uint16{math.MaxUint16}, maxFaultServices)}
	r.AddFaults(slices.Repeat([]vote.Fault{t}, maxFaults))
	value := strings.Repeat("v", maxValue)
	r.Changes = slices.Repeat([]Change{{Service: math.MaxUint16, Kind: vote.ChangeKind("dmarc"), Route: t.Name, Old: value, New: value, At: wall}}, maxChanges)
	for i := range nodes {
		r.Cursors = append(r.Cursors, Cursor{Node: uint16(i), Boot: boot, Revision: seq})
	}
	r.Revision = seq
	for s := range services {
		r.Votes = append(r.Votes, Vote{Service: uint16(s), Opinion: vote.Down, Reason: vote.NoData})
		r.MX = append(r.MX, vote.MX{Service: uint16(s), IsUsual: true})
	}
	return r
}
