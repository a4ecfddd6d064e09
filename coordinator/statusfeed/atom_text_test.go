package statusfeed

import (
	"fmt"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// readOneItem returns the notices of a feed with a single item.
func readOneItem(t *testing.T, encoding, title, date string, only ...string) []api.ProviderNotice {
	t.Helper()
	feed := fmt.Appendf(nil, `<?xml version="1.0" encoding=%q?><rss version="2.0"><channel><item><guid>a1</guid>
		<title>%s</title><pubDate>%s</pubDate><description>Investigating - Mail is queued.</description></item></channel></rss>`,
		encoding, title, date)
	entries, err := parseFeed(feed, noon)
	if err != nil {
		t.Fatalf("%s: %v", feed, err)
	}
	return selectNotices(entries, address, only, noon)
}

func TestAFeedIsReadInTheEncodingThatItDeclares(t *testing.T) {
	for _, c := range [][2]string{
		{"UTF-8", "Zürich"}, {"utf-8", "Zürich \xff"}, {"ISO-8859-1", "Z\xfcrich"}, {"windows-1252", "\x96 Z\xfcrich"},
	} {
		if notices := readOneItem(t, c[0], "Mail delays in "+c[1], "Fri, 1 Jan 2027 10:15:00 +0000", "Zürich"); len(notices) != 1 {
			t.Errorf("%q has %d notices about Zürich, want one", c, len(notices))
		}
	}
}

// The time goes into reports as that of the provider's acknowledgement.
func TestAFeedsDateKeepsItsZone(t *testing.T) {
	want := time.Date(2027, 1, 1, 10, 15, 0, 0, time.UTC)
	for _, date := range []string{
		"Fri, 1 Jan 2027 10:15:00 GMT", "Fri, 1 Jan 2027 05:15:00 EST", "Fri, 1 Jan 2027 02:15:00 PST",
		"Fri, 1 Jan 2027 10:15 +0000", "1 Jan 2027 10:15:00 +0000", "2027-01-01T11:15:00+01:00",
	} {
		if notices := readOneItem(t, "UTF-8", "Mail delays", date); len(notices) != 1 || !notices[0].Posted.Equal(want) {
			t.Errorf("%q gives %+v, want one notice of %v", date, notices, want)
		}
	}
}
