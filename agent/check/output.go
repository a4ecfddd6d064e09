package check

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"mailquorum/agent"
	"mailquorum/internal/duration"
	"mailquorum/probes"
)

// The exit codes of Nagios plugins.
const (
	NagiosOK       = 0
	NagiosWarning  = 1
	NagiosCritical = 2
	NagiosUnknown  = 3
)

// Line writes a step as one line of a live report.
func Line(w io.Writer, s Step) {
	if s.Err != nil {
		fmt.Fprintf(w, "  %-16s %-9s ✗ %v\n", s.Route, s.Stage, s.Err)
		return
	}

	what := map[probes.Stage]string{
		probes.StageRetrieve: "mailbox read",
		probes.StageData:     "accepted",
		probes.StageTransit:  "arrived",
	}[s.Stage]
	fmt.Fprintf(w, "  %-16s %-9s ✓ %8s  %s\n", s.Route, s.Stage, duration.Format(s.Duration, duration.Precise), what)
}

// Table writes the results for people. It returns the exit code: 0 if every canary was delivered in
// time and at most half of the controls fail, else 1.
func Table(w io.Writer, results []Result, controls []agent.ControlView) int {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "ROUTE\tOUTCOME\tLATENCY\tTRANSIT\tTLS\tQUEUE ID\tAUTHENTICATION")
	for _, r := range results {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			r.Route, formatOutcome(r), orDash(r.Latency), orDash(r.transitTime()),
			cmp.Or(r.TLS.Version, "-"), cmp.Or(r.QueueID, "-"), cmp.Or(r.Auth, "-"))
	}
	tw.Flush()

	for _, r := range results {
		if r.Error != "" {
			fmt.Fprintf(w, "\n%s failed at %s\n", r.Route, r.Error)
		}
		for _, clue := range r.Clues {
			fmt.Fprintf(w, "  %s\n", clue)
		}
		if r.Hint != "" {
			fmt.Fprintf(w, "  what to do: %s\n", r.Hint)
		}
		if r.TLS.Missing != "" {
			fmt.Fprintf(w, "\n%s: sent without TLS: %s\n", r.Route, r.TLS.Missing)
		}
		if len(r.Altered) > 0 {
			fmt.Fprintf(w, "\n%s: altered on the way: %s\n", r.Route, strings.Join(r.Altered, ", "))
		}
		writeHops(w, r)
		if r.Warning != "" {
			fmt.Fprintf(w, "\n%s: warning: %s\n", r.Route, r.Warning)
		}
	}

	if i := slices.IndexFunc(results, func(r Result) bool { return r.MX != "" }); i >= 0 {
		fmt.Fprintf(w, "\n%s\n", results[i].MX)
	}

	if len(controls) > 0 {
		fmt.Fprintln(w, "\ncontrols (targets outside the provider):")
	}
	for _, c := range controls {
		if c.Passed {
			fmt.Fprintf(w, "  %-16s ✓ %s\n", c.Name, c.Answer)
		} else {
			fmt.Fprintf(w, "  %-16s ✗ %s\n", c.Name, c.Error)
		}
	}
	if s := controlsWarning(controls); s != "" {
		fmt.Fprintf(w, "%s\n", s)
	}
	return exitCode(results, controls)
}

func exitCode(results []Result, controls []agent.ControlView) int {
	if slices.ContainsFunc(results, func(r Result) bool { return !r.OK }) || controlsWarning(controls) != "" {
		return 1
	}
	return 0
}

// controlsWarning returns a warning if most controls fail, which makes a region abstain, or "".
func controlsWarning(controls []agent.ControlView) string {
	failed := 0
	for _, c := range controls {
		if !c.Passed {
			failed++
		}
	}

	if 2*failed <= len(controls) {
		return ""
	}
	return fmt.Sprintf("%d of %d controls fail: "+
		"the agent cannot tell a fault of its own network from a fault of the provider. "+
		"If the network works, choose controls that can be reached from here", failed, len(controls))
}

// writeHops draws the path of a mail of several hops.
func writeHops(w io.Writer, r Result) {
	if len(r.Hops) < 2 {
		return
	}

	fmt.Fprintf(w, "\n%s: the path of the mail, by the servers' own clocks\n", r.Route)
	for _, h := range r.Hops {
		note := ""
		if provider := r.Providers[h.By]; provider != "" {
			note = "  (" + provider + ")"
		}
		if h.TLS == probes.WithoutTLS {
			note += "  (no TLS recorded)"
		}
		if h.Skew {
			note += "  (clocks disagree)"
		}
		fmt.Fprintf(w, "  %10s  %s%s\n", duration.Format(h.Delay, duration.Short), cmp.Or(h.By, "-"), note)
	}

	if server, kept := probes.SlowestHop(r.Hops); server != "" && kept > time.Second { // Received counts whole seconds
		fmt.Fprintf(w, "  the mail waited longest at %s: %s\n", server, duration.Format(kept, duration.Short))
	}
}

func formatOutcome(r Result) string {
	if r.Outcome == probes.Lost { // a check waits too briefly to tell lost mail from held mail
		return "not arrived"
	}
	if r.OK || r.Stage == probes.StageNone {
		return r.Outcome.String()
	}
	return r.Outcome.String() + " (" + r.Stage.String() + ")"
}

func (r Result) transitTime() time.Duration {
	for _, t := range r.Timings {
		if t.Stage == probes.StageTransit {
			return t.Duration
		}
	}
	return 0
}

func orDash(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return duration.Format(d, duration.Precise)
}

// WriteJSON writes the results as one object. It returns the same exit code as Table.
func WriteJSON(w io.Writer, results []Result, controls []agent.ControlView) (int, error) {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")

	type route struct {
		Result
		Outcome string `json:"outcome"`
	}
	routes := []route{}
	for _, r := range results {
		routes = append(routes, route{r, r.Outcome.Label()})
	}

	return exitCode(results, controls), enc.Encode(struct {
		Routes   []route             `json:"routes"`
		Controls []agent.ControlView `json:"controls,omitempty"`
	}{routes, controls})
}

// WriteNagios writes one line with performance data, and returns the worst route's exit code. Failing
// mail is critical. Policy refusals, throttling, junk and failing controls are warnings.
func WriteNagios(w io.Writer, results []Result, controls []agent.ControlView) int {
	code := NagiosOK
	var bad, perf []string
	for _, r := range results {
		c := nagiosCode(r)
		if nagiosSeverity(c) > nagiosSeverity(code) {
			code = c
		}
		if c != NagiosOK {
			text := cmp.Or(r.Error, r.Outcome.Label())
			if r.Hint != "" {
				text += " (what to do: " + r.Hint + ")"
			}
			bad = append(bad, r.Route+": "+text)
		}
		if r.Latency > 0 {
			perf = append(perf, NagiosTime(r.Route, r.Latency))
		}
	}

	text := fmt.Sprintf("%d of %d routes deliver", len(results)-len(bad), len(results))
	if s := controlsWarning(controls); s != "" {
		bad = append(bad, s)
		code = max(code, NagiosWarning)
	}
	if len(bad) > 0 {
		text += "; " + strings.Join(bad, "; ")
	}

	fmt.Fprintln(w, NagiosLine(code, text, perf))
	return code
}

// NagiosLine returns a plugin's output (monitoring-plugins.org/doc/guidelines.html). It takes the first line of text.
func NagiosLine(code int, text string, perf []string) string {
	text, _, _ = strings.Cut(text, "\n")
	word := [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[code]
	line := "MAILQUORUM " + word + " - " + strings.ReplaceAll(text, "|", "/")
	if len(perf) > 0 {
		line += " | " + strings.Join(perf, " ")
	}
	return line
}

// NagiosTime returns a time as an item of performance data.
func NagiosTime(label string, d time.Duration) string {
	return fmt.Sprintf("'%s'=%.3fs;;;0", label, d.Seconds())
}

func nagiosCode(r Result) int {
	switch {
	case r.OK:
		return NagiosOK
	case r.Outcome == probes.Unknown:
		return NagiosUnknown
	case r.Outcome.Weight() == probes.WeightAccount && r.Outcome != probes.AuthFailed:
		return NagiosWarning
	}
	return NagiosCritical
}

// nagiosSeverity orders the codes by how bad they are: unknown is between warning and critical.
func nagiosSeverity(code int) int { return [...]int{0, 1, 3, 2}[code] }
