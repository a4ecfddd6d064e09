package region

import (
	"maps"
	"slices"
	"time"

	"mailquorum/agent/pace"
	"mailquorum/internal/roster"
)

// mailKey returns the key in ExtraTimes of a route's mails to people: the essential ones, or the others.
func mailKey(route string, isEssential bool) string {
	if isEssential {
		return "alert/" + route
	}
	return "mail/" + route
}

// PayForMail is pace.Pacer.PayForMail. If it returns true, follow it with RecordMail.
func (g *Region) PayForMail(m pace.Mail) bool { return g.pacer.PayForMail(m) }

// RecordMail records whether a mail that was paid for may have left. It returns the times to save.
func (g *Region) RecordMail(m pace.Mail, mayHaveLeft bool) ExtraTimes {
	if !mayHaveLeft {
		g.pacer.RefundMail(m)
		return g.extraLog
	}

	key := mailKey(g.byID[m.Route].Name, m.IsEssential)
	sent := ExtraTimes{} // a new one, since the caller may still be saving the last
	maps.Copy(sent, g.extraLog)
	isOld := func(at time.Time) bool { return m.At.Sub(at) > roster.Day }
	sent[key] = append(slices.DeleteFunc(slices.Clone(sent[key]), isOld), m.At)
	g.extraLog = sent
	return sent
}

// ReplayMail charges the mails to people from before a restart. Call it once, after New.
func (g *Region) ReplayMail() {
	for _, r := range g.routes {
		for _, isEssential := range []bool{false, true} {
			for _, sent := range g.extraLog[mailKey(r.Name, isEssential)] {
				g.pacer.ReplayMail(pace.Mail{Route: r.ID, At: sent, IsEssential: isEssential})
			}
		}
	}
}
