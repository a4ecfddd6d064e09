package statusfeed

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/html/charset"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// maxDepth limits the nesting of XML elements.
const maxDepth = 64

// item has the text of each child of an Atom entry or an RSS item, by its name.
type item map[string]string

// declaresEncoding matches the start of a document that names another encoding than one of Unicode, in lower case.
var declaresEncoding = regexp.MustCompile(`^<\?xml[^>]*encoding\s*=\s*["']([^u]|u[^t])`)

// parseAtomOrRSS reads Atom (RFC 4287) and RSS 2.0. Package xml expands no entities of a DTD, and fetches nothing.
func parseAtomOrRSS(body []byte, now time.Time) (entries []entry, err error) {
	start := bytes.ToLower(body[:min(len(body), 512)])
	if bytes.HasPrefix(start, []byte("<!doctype html")) || bytes.HasPrefix(start, []byte("<html")) {
		return nil, errWebPage
	}

	if !declaresEncoding.Match(start) { // one stray byte must not cost all notices
		body = bytes.ToValidUTF8(body, []byte("?"))
	}
	d := xml.NewDecoder(bytes.NewReader(body))
	d.Entity = xml.HTMLEntity
	d.CharsetReader = charset.NewReaderLabel

	for depth := 0; len(entries) < maxItems; {
		token, err := d.Token()
		if err != nil || depth > maxDepth {
			return nil, errFormat
		}

		switch t := token.(type) {
		case xml.StartElement:
			name := t.Name.Local
			if depth == 0 && name != "feed" && name != "rss" {
				return nil, errFormat
			}
			if name != "entry" && name != "item" {
				depth++
				continue
			}

			it, err := readItem(d)
			if err != nil {
				return nil, err
			}
			entries = append(entries, it.toEntry(now))
		case xml.EndElement:
			if depth--; depth == 0 {
				return entries, nil
			}
		}
	}
	return entries, nil
}

// readItem reads up to the end of the current element. Of children with the same name, the first counts.
func readItem(d *xml.Decoder) (item, error) {
	it := item{}
	var text strings.Builder
	for depth := 0; ; {
		token, err := d.Token()
		if err != nil || depth > maxDepth || len(it) > maxItems {
			return nil, errFormat
		}

		switch t := token.(type) {
		case xml.StartElement:
			if depth++; depth == 1 {
				text.Reset()
			}
			text.WriteString(" ")
			if t.Name.Local == "link" && cmp.Or(findAttribute(t, "rel"), "alternate") == "alternate" {
				text.WriteString(findAttribute(t, "href"))
			}
		case xml.CharData:
			text.Write(t)
		case xml.EndElement:
			if depth--; depth < 0 {
				return it, nil
			}
			if depth == 0 {
				it[t.Name.Local] = cmp.Or(it[t.Name.Local], strings.TrimSpace(text.String()))
			}
		}
	}
}

func findAttribute(e xml.StartElement, name string) string {
	if i := slices.IndexFunc(e.Attr, func(a xml.Attr) bool { return a.Name.Local == name }); i >= 0 {
		return e.Attr[i].Value
	}
	return ""
}

// Neither format has a field for the state of an incident. Statuspage, Status.io and their imitators begin each post
// with its stage, as in "Resolved - The delay is over". Other feeds put it into the title.
func stagePattern(stages string) *regexp.Regexp {
	return regexp.MustCompile(`\b(` + stages + `) ?[-:–]|Status: (` + stages + `)\b|^\W?(?i:` + stages + `)\b`)
}

var (
	endedStage    = stagePattern("Resolved|Completed|Postmortem")
	plannedStage  = stagePattern("Scheduled|Planned|In progress|Completed")
	incidentStage = stagePattern("Investigating|Identified|Monitoring|Resolved")

	maintenanceWords = regexp.MustCompile(`(?i)\bmaintenance\b`)
	troubleWords     = regexp.MustCompile(`(?i)\b(outage|incident|disrupt|degrad|delay|unavailable|fail|investigating)`)
)

// unstagedLasts is how long after its last update an entry without a stage is taken to be current.
const unstagedLasts = 24 * time.Hour

func (it item) toEntry(now time.Time) entry {
	title := plainText(it["title"])
	text := plainText(cmp.Or(it["content"], it["description"], it["summary"]))
	has := func(stage *regexp.Regexp) bool { return stage.MatchString(title) || stage.MatchString(text) }

	published := parseTime(cmp.Or(it["published"], it["pubDate"]))
	updated := cmp.Or(parseTime(it["updated"]), published)
	e := entry{
		id:     cmp.Or(it["id"], it["guid"], it["link"], title),
		title:  title,
		link:   it["link"],
		kind:   api.NoticeAdvisory,
		posted: instant.Earliest(cmp.Or(published, updated), findFirstPost(text, updated)),
		ended:  updated,
		isOver: has(endedStage),
		topic:  text,
	}

	switch {
	case has(incidentStage):
		e.kind = api.NoticeIncident
	case has(plannedStage), maintenanceWords.MatchString(title):
		e.kind = api.NoticeMaintenance
	case troubleWords.MatchString(title):
		e.kind = api.NoticeIncident
	}

	if !has(incidentStage) && !has(plannedStage) && now.Sub(updated) > unstagedLasts {
		e.isOver = true
	}
	return e
}

// postStamp matches the time before a post's stage: "Dec 10, 14:56 UTC" at Statuspage, and "June 4, 2026 05:15 PDT"
// at Status.io.
var postStamp = regexp.MustCompile(`\b([A-Z][a-z]{2})[a-z]* (\d\d?) ?, (?:\d{4} )?(\d\d:\d\d) \S+ [A-Z][a-z ]+ -`)

// findFirstPost returns the time of the first post in a text, or zero. These feeds date an entry by its latest post,
// and write the times of all posts in the page's own zone. So the latest shows the offset of that zone.
func findFirstPost(text string, updated time.Time) time.Time {
	var stamps []time.Time
	for _, m := range postStamp.FindAllStringSubmatch(text, maxItems) {
		t, err := time.Parse("Jan 2 15:04", m[1]+" "+m[2]+" "+m[3])
		if err != nil {
			continue
		}

		latest := updated.AddDate(0, 0, 1) // in any zone
		t = t.AddDate(latest.Year(), 0, 0)
		if t.After(latest) {
			t = t.AddDate(-1, 0, 0)
		}
		stamps = append(stamps, t)
	}
	if stamps == nil {
		return time.Time{}
	}

	ahead := slices.MaxFunc(stamps, time.Time.Compare).Sub(updated)
	offset := ahead.Round(30 * time.Minute)
	if offset.Abs() > 14*time.Hour || (ahead-offset).Abs() > 2*time.Minute {
		return time.Time{} // the entry was edited after its latest post
	}
	return slices.MinFunc(stamps, time.Time.Compare).Add(-offset)
}
