package message

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"mailquorum/probes"
)

// This file parses the fields that servers add on the way: Received and
// Authentication-Results. They explain a canary's outcome and never decide it. hop_id.go and hop_tls.go
// know the habits of each company.

const (
	maxHops    = 50  // real mail has fewer than 20
	maxHopText = 128 // bytes of each text in a Hop
)

// Hops returns the newest 50 Received fields of a header, oldest first. It leaves
// unreadable parts of a hop empty. Delay counts from the previous hop that has a time.
func (h Header) Hops() []probes.Hop {
	var hops []probes.Hop
	values := h.values("received")
	for _, value := range values[:min(len(values), maxHops)] {
		hops = append(hops, parseReceived(value))
	}
	slices.Reverse(hops)
	fillIDs(hops, h)

	before := -1 // the previous hop that has a time
	for i := range hops {
		if hops[i].At.IsZero() {
			continue
		}
		if before >= 0 {
			hops[i].Delay = hops[i].At.Sub(hops[before].At)
			hops[i].Skew = hops[i].Delay < 0
		}
		before = i
	}
	return hops
}

// parseReceived parses keyword clauses, comments and the date after the last semicolon.
// Servers depart from that grammar freely, so it refuses nothing.
func parseReceived(value string) probes.Hop {
	clauses, date := cutDate(value)
	at, rest := ParseDate(date)
	if at.IsZero() { // a semicolon follows the date, too
		before, date := cutDate(clauses)
		if t, more := ParseDate(date); !t.IsZero() {
			clauses = before
			at = t
			rest = more
		}
	}

	h := probes.Hop{At: at}
	parseClauses(&h, bareWords(clauses))
	parseClauses(&h, rest) // Courier's id

	for _, s := range []*string{&h.From, &h.By, &h.With, &h.ID} {
		*s = cleanHopText(*s)
	}
	h.TLS = judgeTLS(h, clauses)
	return h
}

func cleanHopText(s string) string {
	s = probes.Clean(strings.Trim(s, "<>[]"))
	return s[:min(len(s), maxHopText)]
}

// parseClauses fills the hop's empty texts. The first of two equal keywords wins, as in
// "with ESMTP with STARTTLS".
func parseClauses(h *probes.Hop, words []string) {
	keywords := map[string]*string{
		"from": &h.From, "by": &h.By, "with": &h.With, "id": &h.ID,
		"for": nil, "via": nil, "envelope-from": nil, "tls": nil,
	}

	var into *string // nil: skip this clause
	for _, word := range words {
		switch next, isKeyword := keywords[strings.ToLower(word)]; {
		case isKeyword && next != nil && *next == "":
			into = next
		case isKeyword:
			into = nil
		case into != nil && *into == "":
			*into = word
		case into == &h.With: // "Microsoft SMTP Server"
			*into += " " + word
		}
	}
}

// cutDate splits at the last semicolon outside of comments. If comments are unbalanced,
// it splits at the last semicolon. SendGrid writes none, so then it splits where a date begins.
func cutDate(s string) (clauses, date string) {
	parts := splitClauses(s)
	if len(parts) == 1 {
		parts = strings.Split(s, ";")
	}
	if last := len(parts) - 1; last > 0 {
		return strings.Join(parts[:last], ";"), parts[last]
	}
	if at := dateStart.FindStringIndex(s); at != nil {
		return s[:at[0]], s[at[0]:]
	}
	return s, ""
}

var dateStart = regexp.MustCompile(`\s(?:(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun), +\d|\d{4}-\d\d-\d\d \d\d:)`)

// bareWords returns the first 100 words outside of comments.
func bareWords(s string) []string {
	words := strings.Fields(stripComments(s))
	return words[:min(len(words), 100)]
}

// dateLayouts are the dates found in Received fields, without weekday and comments.
// mail.ParseDate knows only those of RFC 5322.
var dateLayouts = [...]string{
	"2 Jan 2006 15:04:05 -0700",
	"2 Jan 2006 15:04:05.999999 -0700",
	"2 Jan 2006 15:04 -0700",
	"2 Jan 06 15:04:05 -0700",
	"2 Jan 06 15:04 -0700",
	"2 January 2006 15:04:05 -0700",
	"2-Jan-2006 15:04:05 -0700",
	"Jan 2 15:04:05 2006 -0700",
	"Jan 2 15:04:05 -0700 2006",
	"2006-01-02 15:04:05 -0700",
	"2006-01-02T15:04:05Z07:00",
}

// zones are the names of RFC 5322 section 4.3. Other names are ambiguous and not parsed.
var zones = map[string]string{
	"UT": "+0000", "UTC": "+0000", "GMT": "+0000", "Z": "+0000",
	"EST": "-0500", "EDT": "-0400", "CST": "-0600", "CDT": "-0500",
	"MST": "-0700", "MDT": "-0600", "PST": "-0800", "PDT": "-0700",
}

var weekday = regexp.MustCompile(`(?i)^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*$`)

// ParseDate returns the date at the start of s in UTC, and the words after it. It returns
// the zero time if it finds no plausible date.
func ParseDate(s string) (at time.Time, rest []string) {
	words := bareWords(strings.ReplaceAll(s[:min(len(s), 200)], ",", " "))
	if len(words) > 0 && weekday.MatchString(words[0]) {
		words = words[1:]
	}

	for n := min(len(words), 5); n > 0; n-- {
		date := make([]string, n)
		for i, w := range words[:n] {
			date[i] = numericZone(w)
		}
		joined := strings.Join(date, " ")
		for _, layout := range dateLayouts {
			if t, err := time.Parse(layout, joined); err == nil {
				return probes.PlausibleTime(t), words[n:]
			}
		}
	}
	return time.Time{}, nil
}

// numericZone rewrites a time zone such as "GMT+1:00" to "+0100". Other words stay unchanged.
func numericZone(w string) string {
	up := strings.ToUpper(w)
	if off, ok := zones[up]; ok {
		return off
	}

	up = strings.TrimPrefix(strings.TrimPrefix(up, "GMT"), "UTC")
	if !strings.HasPrefix(up, "+") && !strings.HasPrefix(up, "-") {
		return w
	}

	hours, minutes, hasColon := strings.Cut(up[1:], ":")
	if !hasColon && len(hours) > 2 {
		minutes = hours[len(hours)-2:]
		hours = hours[:len(hours)-2]
	}
	return up[:1] + ("0" + hours)[max(0, len(hours)-1):] + (minutes + "00")[:2]
}
