package wording

import (
	"fmt"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// MailSummary says what became of the test messages: "12 of 12 delayed, by up to 2 min 37 s (usually 0.1 s); none
// lost". It names no region, and so is fit for the public.
func MailSummary(t api.Tally) string {
	m := t.Mail
	if m.Sent == 0 {
		return "none counted"
	}

	var parts []string
	add := func(n int, what string) {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%d of %d %s", n, m.Sent, what))
		}
	}
	delayed := "delayed, by up to " + FormatLatency(m.Longest)
	if m.Usual > 0 {
		delayed += " (usually " + FormatLatency(m.Usual) + ")"
	}

	add(m.Lost, "lost")
	add(m.Missing, "not arrived")
	add(m.Failed, "not accepted or bounced")
	add(m.Delayed, delayed)
	add(m.Awaited, "still pending")
	add(m.Unknown, "with unknown outcome")
	if parts == nil {
		add(m.OnTime, "on time")
	}

	switch {
	case m.Lost+m.Missing > 0:
	case t.Final && m.Awaited+m.Unknown == 0:
		parts = append(parts, "none lost")
	default:
		parts = append(parts, "none known to be lost")
	}
	if len(t.Uncounted) > 0 {
		parts = append(parts, "the count is incomplete")
	}
	return strings.Join(parts, "; ")
}

// FormatDuration rounds to seconds and returns at most two units: "40 s", "2 min 37 s", "3 h".
func FormatDuration(d time.Duration) string {
	part := func(big int64, unit string, small int64, less string) string {
		if small == 0 {
			return fmt.Sprintf("%d %s", big, unit)
		}
		return fmt.Sprintf("%d %s %d %s", big, unit, small, less)
	}

	d = d.Round(time.Second)
	switch {
	case d < 0:
		return "-" + FormatDuration(-d)
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return part(int64(d/time.Minute), "min", int64(d%time.Minute/time.Second), "s")
	case d < 48*time.Hour:
		return part(int64(d/time.Hour), "h", int64(d%time.Hour/time.Minute), "min")
	}
	return part(int64(d/(24*time.Hour)), "days", int64(d%(24*time.Hour)/time.Hour), "h")
}

// FormatLatency is FormatDuration with tenths below 10 s, and milliseconds below a tenth.
func FormatLatency(d time.Duration) string {
	switch {
	case d < 100*time.Millisecond:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 10*time.Second:
		return fmt.Sprintf("%g s", float64((d.Milliseconds()+50)/100)/10)
	}
	return FormatDuration(d)
}

// FormatParties names suspects: "Mimecast", "Mimecast or Microsoft", "A, B or C".
func FormatParties(parties []roster.Party) string {
	var names []string
	for _, p := range parties {
		names = append(names, p.String())
	}
	return Or(names)
}

// DescribeAcknowledgement returns "Detected at 11:00, acknowledged by Mimecast at 12:15", or "" for an incident without
// a notice. The second time is that of the earliest notice, unless a person has recorded one.
func DescribeAcknowledgement(in api.Incident, format func(time.Time) string) string {
	if len(in.Notices) == 0 {
		return ""
	}

	by, at := in.Notices[0].ProviderTitle(), in.Notices[0].Posted
	if !in.Acknowledged.IsZero() {
		by, at = "the provider", in.Acknowledged
	}
	return "Detected at " + format(in.Opened) + ", acknowledged by " + by + " at " + format(at)
}
