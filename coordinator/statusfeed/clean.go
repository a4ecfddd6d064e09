package statusfeed

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/net/publicsuffix"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/plaintext"
)

const (
	maxNotices = 20       // of one feed
	maxTitle   = 160      // characters
	maxText    = 32 << 10 // bytes that are searched, of an entry's posts

	maxAge    = 365 * 24 * time.Hour // of a first post
	maxAhead  = time.Hour            // a first post that lies further in the future is false
	keepEnded = 24 * time.Hour       // an incident of ours may still be linked to a notice that has ended
)

// mailWords show that a notice is about mail, and not about a provider's other products.
var mailWords = regexp.MustCompile(
	`(?i)mail|\b(smtp|imap|mx|deliver|inbound|outbound|messag|spam|quarantin|attachment|sending|relay|all services)`)

// incidentalMail matches mail as a way to reach people, which a notice about any product may mention.
var incidentalMail = regexp.MustCompile(`(?i)\b(by|via) e-?mail\b|\be-?mail (us|support)\b|\S+@\S+`)

// A title with officeWords is about a provider's back office, unless it has flowWords too.
var (
	officeWords = regexp.MustCompile(`(?i)\b(billing|invoic|payment|checkout|pricing)`)
	flowWords   = regexp.MustCompile(
		`(?i)\b(smtp|imap|mx|inbound|outbound|mail flow|mail delivery|email delivery|sending|all services)`)
)

// isAboutMail reports whether an entry is about a provider's mail service. topic includes the title.
func isAboutMail(title, topic string) bool {
	if officeWords.MatchString(title) {
		return flowWords.MatchString(title)
	}
	return mailWords.MatchString(incidentalMail.ReplaceAllString(topic, " "))
}

// selectNotices returns the entries that are about mail and name one of the words in only, if it has any.
// It cleans them, and resolves their links against the address of the feed.
func selectNotices(entries []entry, feed *url.URL, only []string, now time.Time) (notices []api.ProviderNotice) {
	for _, e := range entries {
		title := plaintext.ShortenBytes(e.title, maxText, "")
		topic := strings.ToLower(title + "\n" + plaintext.ShortenBytes(e.topic, maxText, ""))
		isNamed := func(word string) bool { return strings.Contains(topic, strings.ToLower(word)) }
		if !isAboutMail(title, topic) || len(only) > 0 && !slices.ContainsFunc(only, isNamed) {
			continue
		}

		// Planned maintenance may bear the date of its start.
		isFromFuture := e.posted.Sub(now) > maxAhead && e.kind != api.NoticeMaintenance
		if e.id == "" || isFromFuture || now.Sub(e.posted) > maxAge {
			continue
		}

		n := api.ProviderNotice{
			ID:     cleanID(e.id),
			Kind:   e.kind,
			Title:  cmp.Or(cleanTitle(e.title), "A notice without a title"),
			Link:   cleanLink(e.link, feed),
			Posted: instant.Earliest(e.posted, now),

			IsOnlyShown: e.isOnlyShown,
		}
		if e.isOver {
			n.Ended = instant.Earliest(cmp.Or(e.ended, e.posted), now)
		}
		notices = append(notices, n)
	}
	return limitNotices(notices, now)
}

// limitNotices drops notices that ended long ago, and repeated ones. It returns at most maxNotices of the rest, in the
// order of compareNotices.
func limitNotices(all []api.ProviderNotice, now time.Time) (kept []api.ProviderNotice) {
	for _, n := range slices.SortedFunc(slices.Values(all), compareNotices) {
		isOld := !n.Ended.IsZero() && now.Sub(n.Ended) > keepEnded
		if !isOld && len(kept) < maxNotices && indexOf(kept, n.ID) < 0 {
			kept = append(kept, n)
		}
	}
	return kept
}

func indexOf(notices []api.ProviderNotice, id string) int {
	return slices.IndexFunc(notices, func(n api.ProviderNotice) bool { return n.ID == id })
}

// compareNotices puts current notices first, among them the incidents, and then the newest.
func compareNotices(a, b api.ProviderNotice) int {
	rank := func(n api.ProviderNotice) int {
		switch {
		case !n.Ended.IsZero():
			return 2
		case n.Kind != api.NoticeIncident:
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), b.Posted.Compare(a.Posted), cmp.Compare(a.ID, b.ID))
}

var simpleID = regexp.MustCompile(`^[A-Za-z0-9]{1,32}$`)

func cleanID(id string) string {
	if simpleID.MatchString(id) {
		return id
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(id)))
}

var (
	markup    = regexp.MustCompile(`(?is)<script.*?</script>|<[^<>]*>`)
	addresses = regexp.MustCompile(`(?i)(://|www\.)\S*`)

	// defuse keeps a chat room from reading a title as a mention, as markup or as a link.
	defuse = strings.NewReplacer("@", "(at)", "<", "(", ">", ")", "[", "(", "]", ")", "`", "'")
)

// plainText turns HTML into one line of visible characters. Of a long text it reads both ends, because either may have
// the latest post.
func plainText(s string) string {
	if len(s) > maxText {
		s = s[:maxText/2] + " " + s[len(s)-maxText/2:]
	}

	s = html.UnescapeString(markup.ReplaceAllString(s, " "))
	isBlank := func(r rune) bool { return r == ' ' || r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	return strings.Join(strings.FieldsFunc(s, isBlank), " ")
}

func cleanTitle(title string) string {
	title = defuse.Replace(addresses.ReplaceAllString(plainText(title), "…"))
	return plaintext.Shorten(title, maxTitle, "…")
}

var simpleLink = regexp.MustCompile(`^https://[A-Za-z0-9._~:/?#&=%+,-]{1,300}$`)

// cleanLink returns a link only if it stays in the feed's domain, or leads to Status.io, which hosts Mimecast's page.
// Otherwise it returns the feed's home page. So a feed cannot make our tickets lead people to another site.
func cleanLink(link string, feed *url.URL) string {
	u, err := feed.Parse(link)
	if err == nil && link != "" && simpleLink.MatchString(u.String()) {
		if domain := registeredDomain(u); domain == registeredDomain(feed) || domain == "status.io" {
			return u.String()
		}
	}
	return "https://" + feed.Host + "/"
}

func registeredDomain(u *url.URL) string {
	domain, _ := publicsuffix.EffectiveTLDPlusOne(u.Hostname())
	return cmp.Or(domain, u.Hostname())
}
