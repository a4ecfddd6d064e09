package terms

import (
	"time"

	"mailquorum/internal/api"
)

// Window is planned maintenance from the configuration file. It acts like a remark of kind
// api.Maintenance, but no remark can end it.
type Window struct {
	Services []string   `json:"Services"` // at least one
	Provider string     `json:"Provider"` // that has announced it; "": it counts in the SLA of all
	From     time.Time  `json:"From"`
	Until    time.Time  `json:"Until"`
	Weekly   api.Weekly `json:"Weekly,omitzero"` // in place of From and Until
	Text     string     `json:"Text"`
}

func (w Window) isWeekly() bool { return w.Weekly != api.Weekly{} }

// Expand returns the occurrences of a weekly window that overlap [from, to). It returns another as it is.
func (w Window) Expand(from, to time.Time) (windows []Window) {
	if !w.isWeekly() {
		return []Window{w}
	}

	for start, end := range w.Weekly.Occurrences(from, to) {
		windows = append(windows, Window{Services: w.Services, Provider: w.Provider, From: start, Until: end, Text: w.Text})
	}
	return windows
}
