package agent

import (
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/roster"
	"mailquorum/internal/wire"
)

// confirmRequest asks every region to probe a service now. It names its sender's newest report
// and expires with it, so it cannot be replayed.
type confirmRequest struct {
	Service uint16 `cbor:"1,keyasint"` // index into Roster.Services
	Boot    uint64 `cbor:"2,keyasint"`
	Seq     uint64 `cbor:"3,keyasint"`
}

// sendRequest asks the other regions to probe the service with this index.
func (a *Agent) sendRequest(service int) {
	req := confirmRequest{Service: uint16(service)}
	req.Boot, req.Seq = a.node.ReportNumber()
	a.countRequests("sent", 1)
	a.node.Send(roster.Agent, a.node.Seal(wire.KindConfirm, wire.Marshal(&req)))
}

// receiveRequest serves another agent's request, and reports whether it did.
func (a *Agent) receiveRequest(e wire.Envelope, _ []byte) bool {
	var req confirmRequest
	if err := wire.Unmarshal(e.Body, &req); err != nil || int(req.Service) >= len(a.node.Roster.Services) {
		a.node.CountMessage(wire.ErrMalformed)
		return false
	}

	board := a.node.Board()
	sender := board.Entry(e.Node)
	if sender == nil || !sender.Node.IsAgent() || req.Boot != sender.Report.Boot {
		return false
	}

	age, isKnown := board.ReportAge(time.Now(), sender)
	freshReports := uint64(a.timing.Fresh / a.timing.Alert)
	if !isKnown || age > a.timing.Fresh || req.Seq+freshReports < sender.Report.Seq {
		a.countRequests("expired", 1)
		return false
	}

	if !a.voter.admitRequest(sender.Node.Region, int(req.Service)) {
		a.countRequests("refused", 1)
		return false
	}
	return true
}

func (v *voter) admitRequest(region string, service int) (isAdmitted bool) {
	v.update(func(g *evidence.Region) { isAdmitted = g.RecordRequest(time.Now(), region, service) })
	return isAdmitted
}

func (a *Agent) countRequests(result string, n int) {
	a.counter("mailquorum_confirm_requests_total", result).Add(n)
}
