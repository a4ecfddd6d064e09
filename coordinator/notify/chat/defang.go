package chat

import (
	"regexp"
	"strings"

	"golang.org/x/net/idna"
	"golang.org/x/net/publicsuffix"

	"mailquorum/coordinator/notify"
)

// A notification quotes mail servers: their replies, and the names in their certificates and Received fields. Chat
// services turn any URL or host name into a link, and some turn "@channel" into a mention. So the names that the
// administrator has not written are defanged, as security teams do it: "https[:]//example[.]com", "[@]channel".
// The change is visible, because an invisible character would spoil a name that somebody copies.

// linkPattern matches a URL, a host name with an optional @ before it, or an @ alone.
var linkPattern = regexp.MustCompile(`(?i)` + urlPattern + `|://|@?` + hostPattern + `|@`)

const (
	urlPattern  = `[a-z]*://[^\s"'<>(){}\[\],]*[\pL\pN/]`
	hostPattern = `(?:(?:[\pL\pN_-]+\.)+(?:xn--[\w-]+|\pL{2,})|(?:\d+\.){3}\d+(?::\d+)?/)` // an IP address needs a path
)

// Names is a set of URLs and host names, in lower case.
type Names map[string]bool

// FindNames returns those in a text.
func FindNames(text string) Names {
	found := Names{}
	for _, match := range linkPattern.FindAllString(strings.ToLower(text), -1) {
		found[strings.TrimPrefix(match, "@")] = match != "@" && match != "://"
	}
	return found
}

// defangEvent defangs all of an event that a chat room shows, except for its links, which are the monitor's own.
func (own Names) defangEvent(e notify.Event) notify.Event {
	e.Title = own.defang(e.Title)
	e.Summary = own.defang(e.Summary)
	e.Body = append([]string(nil), e.Body...)
	for i, paragraph := range e.Body {
		e.Body[i] = own.defang(paragraph)
	}
	return e
}

var defangSigns = strings.NewReplacer("://", "[:]//", ".", "[.]", "@", "[@]").Replace

func (own Names) defang(text string) string {
	text = linkPattern.ReplaceAllStringFunc(text, func(match string) string {
		lower := strings.ToLower(match)
		if own[strings.TrimPrefix(lower, "@")] || !mayBecomeLink(lower) {
			return match
		}
		return defangSigns(match)
	})
	return strings.ReplaceAll(text, "](", "] (") // a link in Markdown, which needs no host name
}

// mayBecomeLink is false for a match of linkPattern that only looks like a host name, such as "mailquorum.yaml".
func mayBecomeLink(match string) bool {
	if strings.ContainsAny(match, "@/") || strings.Contains(match, "www.") {
		return true
	}

	labels := strings.Split(match, ".")
	for _, label := range labels[1:] { // a service may end the link before the last label
		label, _ = idna.ToASCII(label) // an invalid label matches no top-level domain
		if _, isTopLevelDomain := publicsuffix.PublicSuffix("name." + label); isTopLevelDomain {
			return true
		}
	}
	return false
}
