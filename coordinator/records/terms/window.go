package terms

import (
	"crypto/sha256"
	"fmt"
	"time"

	"mailquorum/internal/api"
)

// Window is planned maintenance from the configuration file. It acts like a remark of kind
// api.Maintenance, but no remark can end it early.
type Window struct {
	Services []string   `json:"Services"` // at least one
	Provider string     `json:"Provider"` // that has announced it; "": it counts in the SLA of all
	From     time.Time  `json:"From"`
	Until    time.Time  `json:"Until"`
	Weekly   api.Weekly `json:"Weekly,omitzero"` // in place of From and Until
	Text     string     `json:"Text"`
}

// Remark returns a window that is not weekly as a remark. All coordinators derive the same ID. Its underscore is not valid
// in the ID of a signed remark, so a stolen key cannot hide a silence behind a window's announcement.
func (w Window) Remark() api.Remark {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %s%s", w.From.Unix(), w.Until.Unix(), w.Provider, w.Text))
	r := api.Remark{
		ID:       fmt.Sprintf("%s%.8x", api.FileWindowPrefix, sum),
		Made:     w.From.UTC(),
		Kind:     api.Maintenance,
		Author:   "the configuration file",
		Services: w.Services,
		From:     w.From.UTC(),
		Until:    w.Until.UTC(),
		Text:     w.Text,
	}
	if w.Provider != "" {
		r.Providers = []string{w.Provider}
	}
	return r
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
