package web

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

// sentLayout is how a URL gives the time at which a test message was sent. The CSV has the same form.
const sentLayout = "2006-01-02T15:04:05.000Z"

// messageLink returns the URL of a test message's page, relative to the status page. It holds the history's primary
// key.
func messageLink(c api.Canary) string {
	return "messages/" + url.PathEscape(c.Service) + "/" + c.Sent.UTC().Format(sentLayout) + "/" + c.ID.String()
}

// messagePage is the page of one test message. Agents have removed the secret parts from all of its texts.
type messagePage struct {
	frame
	Message        api.Message
	Origin, Reason string // below the headline
	LaneLink       string // to its domain's page at that time; "" if the domain is no longer monitored
	Waterfall      []leg
	Trace, Replies []fact
	Auth           []look // the results of SPF, DKIM and DMARC
}

// HidesSecret reports whether a part of the message's addresses is left out.
func (p messagePage) HidesSecret() bool {
	return strings.Contains(p.Message.Details.From+p.Message.Details.To, "<secret>")
}

// fact is a line of a table. A literal one is a server's own text, or is meant to be copied.
type fact struct {
	Name, Value string
	IsLiteral   bool
}

func (s *server) showMessage(w http.ResponseWriter, r *http.Request) error {
	sent, err := time.Parse(time.RFC3339, r.PathValue("sent"))
	if err != nil {
		return fmt.Errorf("%w: %s: write the time of sending as 2026-12-14T14:10:05.123Z",
			api.ErrInvalid, r.PathValue("sent"))
	}
	id, err := probes.ParseID(r.PathValue("id"))
	if err != nil {
		return fmt.Errorf("%w: the ID of a test message has %d letters and digits", api.ErrNotFound, probes.IDChars)
	}
	m, err := s.source.Message(r.PathValue("service"), sent, id)
	if problem := s.HistoryProblem(); errors.Is(err, api.ErrUnavailable) && problem != "" {
		return fmt.Errorf("the test message cannot be read: %s", problem)
	}
	if err != nil {
		return err
	}

	service := api.Service{Name: m.Service, Path: m.Path}
	st := s.source.DomainOverview(service.Domain())
	p := messagePage{frame: s.newFrame(r, st), Message: m, Origin: describeOrigin(service, m, st.Now)}
	p.Waterfall = drawWaterfall(m, st.Now)
	p.Tone, p.Title, p.Reason = explainFate(m, p.Waterfall)
	if m.Fate == api.FateAwaited || m.Fate == api.FateMissing {
		p.Refresh = 10
		isUnreadable := func(v api.Service) bool { return v.Name == m.Service && v.Condition == verdict.Unreadable }
		if slices.ContainsFunc(st.Services, isUnreadable) {
			p.Tone, p.Title, p.Reason = "none", "This test message has not been seen yet", "It "+wording.MayBeUnseen+"."
		}
		if !slices.Contains(serviceNames(st.Services), m.Service) {
			p.Tone, p.Title = "none", "This test message is no longer looked for"
			p.Reason = "It had not been seen when its mail was removed from the configuration."
		}
	}
	if len(st.Services) > 0 {
		p.LaneLink = viewedTime{Domain: service.Domain(), Now: st.Now, root: p.Root}.with(periods[0], m.Sent).Link()
	}

	p.Trace = listTraceFacts(m)
	if !m.IsThinned {
		p.Replies = listReplies(m.Details)
		p.Auth = listAuthResults(m.Details.Auth)
	}
	return renderTemplate(w, http.StatusOK, "message.tmpl", p)
}

func describeOrigin(service api.Service, m api.Message, now time.Time) string {
	text := fmt.Sprintf("%s, sent from %s at %s.", wording.ServiceName(service), m.Region, formatZonedTime(m.Sent, now))
	if m.Usual > 0 {
		text += " Delivery usually takes " + formatLatency(m.Usual) + "."
	}
	if m.IsFollowUp {
		text += " It is a follow-up, which is sent beyond the schedule to check on a problem."
	}
	return text
}

// explainFate returns the tone and the headline of a test message, and the reason for its fate.
func explainFate(m api.Message, legs []leg) (tone, headline, reason string) {
	c := m.Details
	took := formatLatency(max(m.Latency, time.Millisecond))

	switch m.Fate {
	case api.FateOnTime:
		if c.Outcome == probes.Junked {
			return "slow", "This test message arrived in " + took + ", but in the junk folder", ""
		}
		return "up", "This test message arrived on time, in " + took, ""
	case api.FateDelayed:
		return "slow", "This test message was late: it took " + took, describeLongestWait(m, legs)
	case api.FateFailed:
		return "down", "This test message was refused", describeRefusal(c)
	case api.FateLost:
		return "down", "This test message is lost",
			"It was accepted, but neither the message nor a bounce came within seven days."
	case api.FateSetAside:
		return "none", "This test message is not counted",
			wording.Capitalize(excuse.Describe(m.SetAside)) + ", so it says nothing about the provider."
	case api.FateUnknown:
		return "none", "This test message is not counted", "The monitor may have missed its arrival."
	}

	switch {
	case m.IsUnderWay:
		return "none", "This test message has no result yet", "Its region has not reported an arrival or a delay."
	case c.Outcome == probes.Ambiguous:
		reason = "The server did not confirm that it took the message, so it may or may not still arrive."
	case c.IsUnaccounted():
		reason = "It was accepted, and has not been seen since. It may have bounced without the monitor seeing that."
	default:
		reason = "It was accepted, and has not been seen since. The monitor looks for it for seven days."
	}
	return "down", "This test message has not arrived", reason
}

// describeLongestWait names the part of a late message's way that took longest, or returns "" if that is not known.
func describeLongestWait(m api.Message, legs []leg) string {
	for _, l := range legs {
		if l.IsMarked && len(m.Details.Hops) > 0 {
			return fmt.Sprintf("Its longest step took %s: %s.", formatLatency(l.Took), l.Name)
		}
	}
	return ""
}

// stageNames has the steps of a submission, as a mail administrator knows them.
var stageNames = map[probes.Stage]string{
	probes.StageResolve:  "DNS lookup",
	probes.StageConnect:  "connection",
	probes.StageTLS:      "TLS",
	probes.StageAuth:     "login",
	probes.StageEnvelope: "MAIL FROM and RCPT TO",
	probes.StageData:     "DATA",
}

func describeRefusal(c probes.Canary) string {
	step, isOfSubmission := stageNames[c.Stage]
	switch {
	case isBounce(c) || !isOfSubmission:
		return "It was accepted, and then came back as a bounce: " + cmp.Or(c.Reply.String(), c.Error)
	case c.Reply.Code >= 400:
		return "At the step " + step + ", the server answered: " + c.Reply.String()
	}
	return "It could not be handed to the server. The error was: " + cmp.Or(c.Error, c.Reply.String())
}

// facts is a table that leaves out what is not known.
type facts []fact

func (f *facts) add(name, value string) {
	if value != "" {
		*f = append(*f, fact{Name: name, Value: value})
	}
}

func (f *facts) addLiteral(name, value string) {
	if value != "" {
		*f = append(*f, fact{Name: name, Value: value, IsLiteral: true})
	}
}

// listTraceFacts returns what a provider's support needs to find a test message in its logs. Those are in UTC.
func listTraceFacts(m api.Message) (f facts) {
	const layout = "2006-01-02 15:04:05 MST"
	c := m.Details
	f.addLiteral("Sent", c.Sent.UTC().Format(layout))
	if c.Outcome.HasArrived() {
		f.addLiteral("Seen", c.Seen.UTC().Format(layout))
	}

	f.addLiteral("From", c.From)
	f.addLiteral("To", c.To)
	f.addLiteral("Message-ID", c.MessageID)
	f.addLiteral("Message-ID after the relay", c.ArrivedMessageID)
	f.addLiteral("Queued as", c.QueueID)
	for i, h := range c.Hops {
		if !slices.ContainsFunc(f, func(known fact) bool { return known.Value == h.ID }) {
			f.addLiteral(wording.Capitalize(h.IDName())+" at "+nameHop(m, i), h.ID)
		}
	}

	f.addLiteral("Address of "+m.Region, c.Egress)
	f.addLiteral("Address of the server", c.Server)
	f.add("Route", c.Route)
	f.add("Mailbox", c.Mailbox)
	return f
}

// listReplies returns what the servers said about a test message, and how it arrived.
func listReplies(c probes.Canary) (f facts) {
	if isBounce(c) {
		f.addLiteral("Bounce", c.Reply.String())
		f.addLiteral("Bounce written by", c.Reporter)
		f.addLiteral("Refused by", c.Remote)
	} else {
		f.addLiteral("Reply", c.Reply.String())
	}
	if c.Reply.Code == 0 || !strings.Contains(c.Error, c.Reply.Text) {
		f.addLiteral("Error", c.Error)
	}
	if c.Greylisted > 0 {
		f.add("Greylisted", "for "+duration.Format(c.Greylisted, duration.Short)+", which the delivery time leaves out")
	}

	f.add("Connection", describeTLS(c))
	if !c.Outcome.HasArrived() {
		return f
	}

	f.add("Folder", c.Folder)
	if c.Copies > 1 {
		f.add("Copies", fmt.Sprint(c.Copies))
	}
	f.add("Changed on the way", strings.Join(c.Altered, "; "))
	return f
}

// describeTLS says how the submission was protected, or returns "" if it did not get that far.
func describeTLS(c probes.Canary) string {
	tls := c.TLS
	switch {
	case tls.Missing != "":
		return "without TLS: " + tls.Missing
	case tls.Version == "":
		return ""
	case !tls.Verified:
		return tls.Version + ", certificate not verified"
	}

	text := tls.Version + ", certificate valid until " + tls.NotAfter.UTC().Format("2 January 2006")
	if tls.Issuer != "" {
		text += ", issued by " + tls.Issuer
	}
	return text
}

func listAuthResults(a probes.AuthResults) []look {
	tones := map[string]string{"pass": "up", "": "none", "none": "none", "neutral": "none", "other": "none"}
	describe := func(method, result string) look {
		return look{cmp.Or(tones[result], "down"), method + " " + cmp.Or(result, "not reported")}
	}
	return []look{describe("SPF", a.SPF), describe("DKIM", a.DKIM), describe("DMARC", a.DMARC)}
}
