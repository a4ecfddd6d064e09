package wording

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/plaintext"
	"mailquorum/internal/roster"
)

// The limits of Notification.Summary, in characters. A locked phone shows about MaxLead of them, and an SMS holds
// MaxSummary.
const (
	MaxLead    = 100
	MaxSummary = 160
)

// Notification is the text of an alert, a ticket, or the end of either.
type Notification struct {
	Title string // for chat rooms: "Outage: example.com, inbound and outbound"

	// Summary is one line of at most MaxSummary characters. Its first MaxLead say what is broken, and whom to call.
	Summary string

	Details []string // paragraphs: the evidence, who is suspected and why, and what to do
}

// String returns the title, the summary and the details, each on a line of its own.
func (n Notification) String() string {
	return strings.Join(append([]string{n.Title, n.Summary}, n.Details...), "\n")
}

// newNotification keeps the limits, whatever the names in the texts are. It begins the summary with the first of
// leads that fits into MaxLead, and shortens the names in the last if none does. It drops empty details.
func newNotification(title string, leads []string, details ...string) Notification {
	isShort := func(lead string) bool { return utf8.RuneCountInString(lead) <= MaxLead }
	lead := leads[len(leads)-1]
	if i := slices.IndexFunc(leads, isShort); i >= 0 {
		lead = leads[i]
	}

	return Notification{Title: squeeze(title, MaxLead), Summary: squeeze(lead, MaxLead)}.withDetails(details...)
}

// withDetails appends those of the paragraphs that are not empty.
func (n Notification) withDetails(paragraphs ...string) Notification {
	n.Details = slices.DeleteFunc(slices.Concat(n.Details, paragraphs), func(p string) bool { return p == "" })
	return n
}

// adding appends a sentence to the summary if there is room. If not, the details begin with it.
func (n Notification) adding(sentence string) Notification {
	longer := strings.Join(strings.Fields(n.Summary+" "+sentence), " ")
	if utf8.RuneCountInString(longer) <= MaxSummary {
		n.Summary = longer
	} else {
		n.Details = append([]string{sentence}, n.Details...)
	}
	return n
}

// addingOr is adding for a sentence with a short form. If only that fits into the summary, the details have the full
// one.
func (n Notification) addingOr(sentence, short string) Notification {
	full := n.adding(sentence)
	if brief := n.adding(short); full.Summary == n.Summary {
		full.Summary = brief.Summary
	}
	return full
}

// squeeze returns a text as one line of at most limit characters. It takes the middle out of the longest words,
// which are names. Only if that is not enough does it cut off the end.
func squeeze(text string, limit int) string {
	const shortestName = 16
	words := strings.Fields(text)
	for {
		line := []rune(strings.Join(words, " "))
		if len(line) <= limit {
			return string(line)
		}

		longest := slices.MaxFunc(words, func(a, b string) int {
			return utf8.RuneCountInString(a) - utf8.RuneCountInString(b)
		})
		name := []rune(longest)
		if len(name) <= shortestName {
			return plaintext.Shorten(string(line), limit, "…")
		}

		kept := max(shortestName, len(name)-(len(line)-limit), len(name)*3/4) - 1
		words[slices.Index(words, longest)] = string(name[:kept-kept/2]) + "…" + string(name[len(name)-kept/2:])
	}
}

// paragraphOf joins sentences, and skips the empty ones.
func paragraphOf(sentences ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(sentences), func(s string) bool { return s == "" }), " ")
}

// asSentence gives a clause a capital and one full stop. An empty clause stays empty.
func asSentence(clause string) string {
	return onlyIf(clause != "", Capitalize(strings.TrimRight(clause, ". "))+".")
}

// onlyIf returns the text if the condition holds, and "" otherwise.
func onlyIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// byNumber returns one if n is 1, and several otherwise.
func byNumber(n int, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}

// someOf is And for a list that may be long: "a, b, c, d, e and 7 more".
func someOf(names []string) string { return And(api.Shorten(names, "%d more")) }

func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// timeOfDay words t in the zone of now: "07:29 GMT". A time that is more than 12 hours away has its date too.
func timeOfDay(t, now time.Time) string {
	if now.Sub(t).Abs() > 12*time.Hour {
		return t.In(now.Location()).Format("2 Jan 15:04 MST")
	}
	return t.In(now.Location()).Format("15:04 MST")
}

// MailFlow is the mail that one service tests.
type MailFlow struct {
	Domain    string           // or the name of a single route
	Direction roster.Direction // empty for a single route
}

// MailFlows is the mail of several services.
type MailFlows []MailFlow

func (flows MailFlows) domains() (names []string) {
	for _, f := range flows {
		names = append(names, f.Domain)
	}
	return distinct(names)
}

func (flows MailFlows) directions() (names []string) {
	for _, d := range []roster.Direction{roster.Inbound, roster.Outbound, roster.Internal} {
		if slices.ContainsFunc(flows, func(f MailFlow) bool { return f.Direction == d }) {
			names = append(names, string(d))
		}
	}
	return names
}

// kind returns "inbound and outbound mail", or "mail" for single routes.
func (flows MailFlows) kind() string { return paragraphOf(And(flows.directions()), "mail") }

// count returns "12 domains", or "12 routes" if none is a domain.
func (flows MailFlows) count(n int) string {
	if flows.directions() == nil {
		return Count(n, "route")
	}
	return Count(n, "domain")
}

// subject names up to two domains, and counts more.
func (flows MailFlows) subject() string {
	if names := flows.domains(); len(names) <= 2 {
		return And(names)
	}
	return flows.count(len(flows.domains()))
}

// label is the part of a title after its colon: "example.com, inbound and outbound".
func (flows MailFlows) label() string {
	return strings.TrimSuffix(flows.subject()+", "+And(flows.directions()), ", ")
}

// String names the mail in a sentence: "inbound and outbound mail of example.com".
func (flows MailFlows) String() string {
	if names := flows.domains(); flows.directions() == nil {
		return "mail on the " + byNumber(len(names), "route ", "routes ") + someOf(names)
	}
	return fmt.Sprintf("%s of %s", flows.kind(), someOf(flows.domains()))
}

// Contacts is what the configuration file says about providers and accounts, beyond the roster. It has no secret's
// value. The zero value knows nothing, and texts then do without.
type Contacts struct {
	Support  map[string]string         // how to reach a provider, by its name in the file
	Accounts map[string]MonitorAccount // by name, and a region's own login also by "NAME/REGION"
	Routes   map[string]RouteAccounts  // by name

	// OwnServers has the host of each provider that is really a server of the user's own, so that there is nobody to call.
	OwnServers map[string]string
}

// MonitorAccount is an account with which the monitor sends or reads test messages.
type MonitorAccount struct {
	Name     string // in the file
	Address  string // or its user name, if it has no address
	Provider string // its name in the file
	Secret   string // the name of the file in secrets/ that holds its password; empty if it uses OAuth

	SendsAt, ReadsAt string // its servers, as host:port or as the host of an API; empty if it has none
}

// RouteAccounts names the accounts at the ends of a route.
type RouteAccounts struct {
	From, To      string
	ContentSender string // the address from which the messages with a PDF are sent, if that is not the account's usual one

	HasPlusAddress bool // those messages go to a plus address, which nobody has chosen
}

// AccountOf returns the name of the account that reads the route's mail, or else of the one that sends it.
func (r RouteAccounts) AccountOf(isReading bool) string {
	if isReading {
		return r.To
	}
	return r.From
}

// Account returns the account of that name as a region logs in to it, or the zero value.
func (c Contacts) Account(name, region string) MonitorAccount {
	if own, ok := c.Accounts[name+"/"+region]; ok {
		return own
	}
	return c.Accounts[name]
}

// OwnServer returns the host to check if a provider is the user's own server, and otherwise "".
func (c Contacts) OwnServer(p roster.Provider) string {
	return onlyIf(isCompany(p), c.OwnServers[p.Name])
}

// supportOf says how to reach those of the providers for which the file tells that.
func (c Contacts) supportOf(providers ...roster.Provider) string {
	var sentences []string
	for _, p := range providers {
		if contact := strings.TrimRight(c.Support[p.Name], ". \n"); contact != "" && p.Kind != roster.DNS {
			sentences = append(sentences, fmt.Sprintf("Support of %s: %s.", p, contact))
		}
	}
	return paragraphOf(sentences...)
}

// SentLate is added to the details of an alert or ticket that is sent some time after it was raised.
func SentLate(age time.Duration) string {
	return fmt.Sprintf("This was first raised %s ago, and is still open.", duration.Format(age, duration.Words))
}

// SentAgain begins the details of a second host's copy. acknowledgedBy may be empty. It does not say that the first
// message has arrived, because a stolen host may have lied about that.
func SentAgain(acknowledgedBy string) string {
	return paragraphOf(
		onlyIf(acknowledgedBy != "", squeeze(acknowledgedBy, MaxLead)+" has acknowledged this alert."),
		"A second host sends this in case the first host's message did not arrive.")
}

// RunbookSection returns the heading of the runbook's section on a class of alerts or tickets, in lower case. Most
// sections are named after their class.
func RunbookSection(class string) string {
	switch class {
	case "blind":
		return "the monitor cannot test"
	case "page-waits":
		return "an alert was not delivered"
	case "unjournaled":
		return "trouble with a database"
	}
	return strings.ReplaceAll(class, "-", " ")
}
