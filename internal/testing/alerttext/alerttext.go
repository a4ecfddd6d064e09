// Package alerttext helps the truth tables to read an alert, which says each fact only once.
package alerttext

import (
	"regexp"
	"strings"
)

var (
	titleAndSummary = regexp.MustCompile(`(?:Outage|Degraded): ([^,\n]+), ([a-z, ]+[a-z]).*\n.*?[Mm]ail (is stuck|is refused|is partly failing|is delayed|cannot be read)`)
	suspects        = regexp.MustCompile(`(?:The fault is (?:at|with) (.+?)|The test messages point to (.+?) alone)\.(\s|$)`)
	prepositions    = strings.NewReplacer("inbound", "to", "outbound", "from", "internal", "within")
	anyStop         = strings.NewReplacer(" is stuck at ", " stops at ", " is refused at ", " stops at ",
		" is stuck or refused at ", " stops at ", " is refused or stuck at ", " stops at ")
)

// WhereItStops rewrites a chat room's message so that one sentence says which mail fails and where, as in "Mail to and
// from example.test stops at Acme." It takes the mail from the title, and hides whether that is stuck or refused.
func WhereItStops(message string) string {
	if m := titleAndSummary.FindStringSubmatch(message); m != nil {
		mail := "Mail " + prepositions.Replace(m[2]) + " " + m[1] + " " + m[3]
		message = suspects.ReplaceAllString(message, mail+" at $1$2.$3")
	}
	return anyStop.Replace(message)
}
