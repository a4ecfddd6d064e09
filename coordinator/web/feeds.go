package web

import (
	"html"
	"io"
	"strings"
	"time"

	"github.com/gorilla/feeds"
)

// writeFeed writes an Atom feed (RFC 4287) with an entry for each announcement, maintenance and incident. All
// coordinators give an entry the same ID.
func writeFeed(w io.Writer, v publicView) error {
	id := "urn:mailquorum:" + v.ID
	feed := feeds.Feed{
		Title:   v.Site,
		Link:    &feeds.Link{Href: v.URL},
		Author:  &feeds.Author{Name: v.Site},
		Updated: v.Now,
	}
	format := func(t time.Time) string { return t.In(v.Now.Location()).Format("2 Jan, 15:04:05 MST") }

	for _, a := range v.Announcements {
		content := paragraph(a.Text)
		feed.Add(&feeds.Item{Id: id + ":" + a.ID, Title: a.Title, Link: feed.Link, Updated: a.Made, Content: content})
	}

	for _, m := range v.Maintenance {
		content := "<p>From " + format(m.From) + " until " + format(m.Until) + ".</p>"
		feed.Add(&feeds.Item{Id: id + ":" + m.ID, Title: m.Name, Link: feed.Link, Updated: m.Made, Content: content})
	}

	for _, in := range v.Incidents {
		var content string
		if in.Outcome != "" {
			content = paragraph(in.Outcome)
		}
		for _, u := range in.Updates {
			if !u.Corrected.IsZero() {
				u.Text += " (corrected at " + format(u.Corrected) + ")"
			}
			content += paragraph(format(u.At) + ": " + u.body())
		}
		feed.Add(&feeds.Item{
			Id:      id + ":" + in.ID,
			Title:   in.Headline,
			Link:    &feeds.Link{Href: v.URL + "#" + in.ID},
			Updated: in.Changed,
			Content: content,
		})
	}

	atom := (&feeds.Atom{Feed: &feed}).AtomFeed()
	atom.Id = id // the default is the link, which may be relative
	return feeds.WriteXML(atom, w)
}

// paragraph returns a text as HTML, with its line breaks.
func paragraph(text string) string {
	return "<p>" + strings.ReplaceAll(html.EscapeString(text), "\n", "<br>") + "</p>"
}
