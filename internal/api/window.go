package api

import (
	"slices"
	"time"
)

// Window is a maintenance window that has taken minutes out of an SLA account. It has no text and no author, because an
// account may be sent to a customer.
type Window struct {
	ID      string    `json:"id"`
	From    time.Time `json:"from"`
	Until   time.Time `json:"until"`
	Entered time.Time `json:"entered,omitzero"` // zero for a window of the configuration file

	// Windows that overlap each count their common minutes.
	Minutes int `json:"minutes"` // that the account counts as maintenance
	Down    int `json:"down"`    // those of them in which mail was down, or may have been through this provider
}

// Excuses reports whether a maintenance counts in a provider's account of a service. The provider "" stands for the
// domain's own uptime.
func (r Remark) Excuses(service, provider string) bool {
	isForAll := len(r.Providers) == 0 || slices.Contains(r.ForAll, service)
	return r.Covers(service) && (isForAll || slices.Contains(r.Providers, provider))
}

// In returns the window with its times in a zone.
func (w Window) In(zone *time.Location) Window {
	w.From, w.Until, w.Entered = w.From.In(zone), w.Until.In(zone), w.Entered.In(zone)
	return w
}
