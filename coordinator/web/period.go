package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// period is a length of time that a page can show.
type period struct {
	Key    string // in URLs
	Name   string
	Length time.Duration
}

// periods are sorted by length.
var periods = []period{
	{"2h", "2 hours", 2 * time.Hour},
	{"1d", "Day", roster.Day},
	{"7d", "Week", 7 * roster.Day},
	{"90d", "90 days", 90 * roster.Day},
}

// shortestPeriod returns the shortest period that is at least so long, or else the longest one.
func shortestPeriod(least time.Duration) period {
	for _, p := range periods {
		if p.Length >= least {
			return p
		}
	}
	return periods[len(periods)-1]
}

// defaultPeriod returns two hours in an outage, and otherwise the shortest period in which each region has a turn in
// each direction. With many domains, that can take days.
func defaultPeriod(d api.Domain) period {
	var longestTurn time.Duration
	for _, s := range d.Services {
		if s.IsFailing() || s.State == api.Recovering {
			return periods[0]
		}
		longestTurn = max(longestTurn, s.Interval)
	}
	return shortestPeriod(longestTurn)
}

// viewedTime is the time that a status page shows. Its URL has all of it: ?domain=NAME&period=1d&at=2026-12-14T14:10.
type viewedTime struct {
	period
	Domain string    // "" in the overview
	Find   string    // what the reader of the overview is looking for
	At     time.Time // the middle of the period; zero if that ends now
	Now    time.Time // in the monitor's time zone
	root   string    // as in frame
}

// inputLayout is how an input of type datetime-local writes a time.
const inputLayout = "2006-01-02T15:04"

// parseViewedTime reads the period and the time of a request. The period is zero if the request has none. The error
// wraps api.ErrInvalid.
func parseViewedTime(r *http.Request, now time.Time) (viewedTime, error) {
	v := viewedTime{Now: now, Find: strings.TrimSpace(r.FormValue("find")), root: rootOf(r)}
	if key := r.FormValue("period"); key != "" {
		i := slices.IndexFunc(periods, func(p period) bool { return p.Key == key })
		if i < 0 {
			return v, fmt.Errorf("%w: period=%s: write 2h, 1d, 7d or 90d", api.ErrInvalid, key)
		}
		v.period = periods[i]
	}

	at := r.FormValue("at")
	if at == "" {
		return v, nil
	}
	var err error
	v.At, err = api.ParseDate(at, now.Location())
	example := now.Add(-roster.Day).Format(inputLayout)
	switch {
	case err != nil || v.At.Unix() < 0:
		return v, fmt.Errorf("%w: at=%s: write a date and a time such as %s. The monitor's time zone is %s",
			api.ErrInvalid, at, example, now.Location())
	case v.At.After(now):
		return v, fmt.Errorf("%w: at=%s is in the future: write a time before %s, such as %s",
			api.ErrInvalid, at, now.Format("15:04 MST"), example)
	}
	return v, nil
}

// with returns the view of a period around a time. One that would reach into the future ends now.
func (v viewedTime) with(p period, at time.Time) viewedTime {
	v.period, v.At = p, at
	if !at.Add(p.Length / 2).Before(v.Now) {
		v.At = time.Time{}
	}
	return v
}

// IsLive reports whether the period ends now.
func (v viewedTime) IsLive() bool { return v.At.IsZero() }

// until returns the end of the period, or the zero time if that is now.
func (v viewedTime) until() time.Time {
	if v.IsLive() {
		return time.Time{}
	}
	return v.At.Add(v.Length / 2)
}

// Link returns the view's relative URL.
func (v viewedTime) Link() string {
	link := v.root + "?"
	if v.Domain != "" {
		link += "domain=" + url.QueryEscape(v.Domain) + "&"
	} else if v.Find != "" {
		link += "find=" + url.QueryEscape(v.Find) + "&"
	}
	link += "period=" + v.Key
	if v.IsLive() {
		return link + "#lanes"
	}

	at := v.AtInput()
	if parsed, _ := api.ParseDate(at, v.Now.Location()); !parsed.Equal(v.At.Truncate(time.Minute)) {
		at = v.At.UTC().Truncate(time.Minute).Format(time.RFC3339) // the clocks were put back, so that hour came twice
	}
	return link + "&at=" + at + "#lanes"
}

// AtInput returns At as a form shows it, or "" if the period ends now.
func (v viewedTime) AtInput() string {
	if v.IsLive() {
		return ""
	}
	return v.At.In(v.Now.Location()).Format(inputLayout)
}

// Periods returns the views of all periods around the same time.
func (v viewedTime) Periods() (all []viewedTime) {
	for _, p := range periods {
		all = append(all, v.with(p, v.At))
	}
	return all
}

// Earlier returns the view of the period before this one.
func (v viewedTime) Earlier() viewedTime {
	liveMiddle := v.Now.Add(time.Minute - v.Length/2).Truncate(time.Minute)
	return v.with(v.period, cmp.Or(v.At, liveMiddle).Add(-v.Length))
}

// Later returns the view of the period after this one, which must not be live.
func (v viewedTime) Later() viewedTime { return v.with(v.period, v.At.Add(v.Length)) }

// Live returns the view of the period that ends now.
func (v viewedTime) Live() viewedTime { return v.with(v.period, time.Time{}) }

// formatRange returns "Mon 14 Dec, 13:10 to 15:10 UTC" in the location of now.
func formatRange(r api.Range, now time.Time) string {
	from, to := r.From.In(now.Location()), r.To.In(now.Location())
	layout := "Mon 2 Jan, 15:04"
	if from.Year() != now.Year() {
		layout = "Mon 2 Jan 2006, 15:04"
	}

	if from.Format(time.DateOnly) == to.Format(time.DateOnly) {
		return from.Format(layout) + to.Format(" to 15:04 MST")
	}
	return from.Format(layout) + " to " + to.Format(layout+" MST")
}
