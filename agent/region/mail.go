package region

import (
	"maps"
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// mailPrefix and the name of a route are the key of its mails to people in ExtraTimes.
const mailPrefix = "mail/"

// PayForMail is pace.Pacer.PayForMail. If it returns true, follow it with RecordMail.
func (g *Region) PayForMail(now time.Time, route RouteID, isUrgent bool) bool {
	return g.pacer.PayForMail(now, route, isUrgent)
}

// RecordMail records whether a mail that was paid for at a time may have left. It returns the times to save.
func (g *Region) RecordMail(paid time.Time, route RouteID, mayHaveLeft bool) ExtraTimes {
	if !mayHaveLeft {
		g.pacer.RefundMail(route, paid)
		return g.extraLog
	}

	key := mailPrefix + g.byID[route].Name
	sent := ExtraTimes{} // a new one, since the caller may still be saving the last
	maps.Copy(sent, g.extraLog)
	isOld := func(at time.Time) bool { return paid.Sub(at) > roster.Day }
	sent[key] = append(slices.DeleteFunc(slices.Clone(sent[key]), isOld), paid)
	g.extraLog = sent
	return sent
}

// ReplayMail charges the mails to people from before a restart. Call it once, after New.
func (g *Region) ReplayMail() {
	for _, r := range g.routes {
		for _, sent := range g.extraLog[mailPrefix+r.Name] {
			g.pacer.ReplayMail(r.ID, sent)
		}
	}
}
