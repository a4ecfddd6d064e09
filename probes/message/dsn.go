package message

import (
	"bytes"
	"regexp"
	"strings"

	"mailquorum/probes"
)

// Limits for a DSN. Every server on a canary's path knows a valid tag, so they bound the cost of its bounce too.
const (
	maxProse      = 32 << 10 // bytes of the text for people that is searched for a reason
	maxStatus     = 8 << 10  // bytes of all status parts; a canary has one recipient, who takes less than 2 KiB
	maxRecipients = 16       // addresses that are looked for in the text for people
)

// DSN is a delivery status notification (RFC 3464), usually a bounce. Anybody can send one:
// trust it only if Key.Verify accepts one of its tags.
type DSN struct {
	Tags      []string     // of the returned mail, unverified, at most 8
	Action    string       // failed, delayed, delivered, relayed or expanded; may be empty
	Status    string       // the most specific enhanced code (RFC 3463), such as "5.1.1"; may be empty
	Reply     probes.Reply // why it failed; Code is 0 unless a server is quoted
	Recipient string       // Final-Recipient
	Reporter  string       // Reporting-MTA
	Remote    string       // Remote-MTA
	Prose     bool         // it has no machine-readable status, so a person may have written it
}

// Failed reports whether the mail bounced for good.
func (d DSN) Failed() bool { return d.Action == "failed" }

// NamesOtherThan reports whether it names a recipient, and that is neither this address nor a plus address of the same
// user. It is then about a copy for somebody else, as a forwarding or journal rule makes, or the address is an alias.
func (d DSN) NamesOtherThan(address string) bool {
	user := func(address string) string {
		local, domain, _ := strings.Cut(strings.Trim(address, "<> "), "@")
		local, _, _ = strings.Cut(local, "+")
		return local + "@" + domain
	}
	return d.Recipient != "" && address != "" && !strings.EqualFold(user(d.Recipient), user(address))
}

// looksLikeDSN reports whether a mail with this header may be a DSN.
func (h Header) looksLikeDSN() bool {
	if typ, params := h.contentType(); typ == "multipart/report" {
		kind := strings.ToLower(params["report-type"])
		return kind == "" || kind == "delivery-status" // not a read receipt or a complaint
	}

	hasNullPath := h.has("return-path") && isNullPath(h.get("return-path"))
	return hasNullPath || h.has("x-failed-recipients") || h.isFromMailer()
}

// isNullPath reports whether a return path is the empty one, which only programs use (RFC 5321
// section 4.5.5). Sendmail and Postfix's pipe(8) write it as MAILER-DAEMON, and qmail as "#@[]".
func isNullPath(path string) bool {
	name, _, _ := strings.Cut(strings.Trim(stripComments(path), "<> \t\""), "@")
	isMailer := strings.EqualFold(name, "mailer-daemon") || strings.EqualFold(name, "postmaster")
	return name == "" || name == "#" || isMailer
}

// isFromMailer reports whether From names a mail system.
func (h Header) isFromMailer() bool {
	from := strings.ToLower(h.get("from"))
	if h.has("from") && isNullPath(addressIn(from)) {
		return true
	}
	return strings.Contains(from, "mailer-daemon") || strings.Contains(from, "mail delivery s")
}

// isAutomatic reports whether a program sent the mail. The return path decides if the server
// recorded one, and Auto-Submitted (RFC 3834) otherwise.
func (h Header) isAutomatic() bool {
	if h.has("return-path") {
		return isNullPath(h.get("return-path"))
	}
	return h.has("auto-submitted") && !strings.HasPrefix(strings.ToLower(h.get("auto-submitted")), "no")
}

// referredTags returns the tags of the mail that this one answers or returns.
func (h Header) referredTags() []string {
	return h.tags("in-reply-to", "references", "original-message-id",
		"to", "delivered-to", "x-original-to", "envelope-to", "x-failed-recipients")
}

// ReadDSN parses the first MaxTextSize bytes of a mail as a DSN, and returns false for other mail.
// It is too slow for a stranger's mail: call SearchTags first.
//
// It decodes the parts once, and looks for tags and the reason in all of them: servers rewrite the
// returned header, and often give their reason only in the text for people.
//
// If the returned mail is not a canary but a reply to one, or quotes one, only these tags count:
// those that identify the returned mail, the envelope id (RFC 3464 section 2.2.1), and the DSN's
// own recipient (VERP).
func ReadDSN(mail []byte) (DSN, bool) {
	mail = mail[:min(len(mail), MaxTextSize)]
	header := ParseHeader(mail)
	if !header.looksLikeDSN() {
		return DSN{}, false
	}

	r := dsnParser{}
	for _, t := range header.referredTags() {
		if strings.HasPrefix(t, probes.ReturnPrefix) {
			r.addTags([]string{t})
		} else {
			r.mentioned = append(r.mentioned, t)
		}
	}
	for _, p := range decodeParts(mail, maxPartDepth) {
		r.readPart(p)
	}

	isReport := r.Action != "" || r.inferAction(header)
	if !isReport && !r.hasStatus {
		return DSN{}, false
	}

	hasReportParts := r.hasStatus || r.returned // else it may be a postmaster's answer
	if hasReportParts && !r.returnsOther {
		r.addTags(r.mentioned)
	}
	if r.Failed() {
		r.findReason()
	}

	macs := probes.NewTagRedactor(strings.Join(r.Tags, " ") + " " + string(mail))
	for _, text := range []*string{&r.Reply.Text, &r.Recipient, &r.Reporter, &r.Remote} {
		*text = macs.Redact(*text)
	}

	isUncertain := r.Prose || r.Action == ""
	if isUncertain && len(r.Tags) == 0 {
		return DSN{}, false
	}
	return r.DSN, true
}

// dsnParser holds the state of ReadDSN.
type dsnParser struct {
	DSN
	hasStatus    bool     // it has a status part, which may be empty
	statusBytes  int      // read so far
	returned     bool     // the header of the returned mail was found
	returnsOther bool     // that header is not a canary's
	mentioned    []string // tags from anywhere: the bounce of a reply to the canary has them too
	prose        []byte   // the text for people, without the returned mail
	to           []string // the failed recipients
}

func (d *DSN) addTags(tags []string) { d.Tags = probes.AppendTags(d.Tags, tags, probes.MaxTags) }

// readPart takes tags, status, prose and the returned header from a part.
func (r *dsnParser) readPart(p part) {
	r.mentioned = probes.AppendTags(r.mentioned, TagsInBody(p.content), probes.MaxTags)

	switch p.typ {
	case "message/delivery-status", "message/global-delivery-status":
		content := p.content[:min(len(p.content), maxStatus-r.statusBytes)]
		r.hasStatus = true
		r.statusBytes += len(content)
		r.readStatus(content)
	case "message/rfc822", "message/global", "text/rfc822-headers", "message/rfc822-headers", "message/global-headers":
		r.readHeader(bytes.TrimLeft(p.content, "\r\n"))
	case "text/html":
		if len(bytes.TrimSpace(r.prose)) == 0 { // else it repeats the plain text
			r.readText(stripHTML(p.content))
		}
	default:
		r.readText(p.content)
	}
}

// readStatus parses a status part: one block of fields for the mail and one for each recipient
// (RFC 3464 section 2.1). Among several recipients it keeps the most specific failure.
func (r *dsnParser) readStatus(content []byte) {
	for len(content) > 0 {
		block, rest := CutHeader(content)
		content = rest

		var rcpt DSN
		var words string
		for _, f := range ParseHeader(block) {
			switch f.name {
			case "original-envelope-id":
				r.addTags(findTagsInXtext(f.value))
			case "reporting-mta":
				r.Reporter = typedValue(f.value)
			case "action":
				rcpt.Action = parseAction(f.value)
			case "status":
				rcpt.Status = parseEnhancedCode(f.value)
			case "original-recipient":
				r.mentioned = append(r.mentioned, findTagsInXtext(f.value)...)
			case "final-recipient":
				rcpt.Recipient = typedValue(f.value)
			case "remote-mta":
				rcpt.Remote = typedValue(f.value)
			case "diagnostic-code":
				rcpt.keepBestReply(findReply(typedValue(f.value)))
				words = typedValue(f.value)
			case "x-supplementary-info": // Exchange
				rcpt.keepBestReply(findReply(f.value))
			}
		}

		switch {
		case rcpt.Action != "":
		case strings.HasPrefix(rcpt.Status, "5."):
			rcpt.Action = "failed"
		case strings.HasPrefix(rcpt.Status, "2."):
			rcpt.Action = "delivered"
		}
		if rcpt.Failed() && !hasCode(rcpt.Reply) {
			rcpt.Reply.Text = words
		}
		if codeSpecificity(rcpt.Reply.Enhanced) > codeSpecificity(rcpt.Status) {
			rcpt.Status = rcpt.Reply.Enhanced
		}

		isPreferred := !r.Failed() || rcpt.Failed() && codeSpecificity(rcpt.Status) > codeSpecificity(r.Status)
		if rcpt.Action != "" && isPreferred {
			r.Action = rcpt.Action
			r.Status = rcpt.Status
			r.Recipient = rcpt.Recipient
			r.Remote = rcpt.Remote
			r.Reply = rcpt.Reply
		}
	}
}

func findTagsInXtext(value string) []string {
	return probes.FindTags(string(decodeEscapes(xtext, []byte(value))), probes.MaxTags)
}

// typedValue returns the cleaned value of a field such as "rfc822; a@b" (RFC 3464 section 2.1.2).
func typedValue(value string) string {
	if _, v, ok := strings.Cut(value, ";"); ok {
		value = v
	}
	return probes.Clean(strings.TrimSpace(value))
}

// parseAction parses an Action field (RFC 3464 section 2.3.3).
func parseAction(value string) string {
	switch a := strings.ToLower(strings.TrimSpace(stripComments(value))); a {
	case "failed", "delayed", "delivered", "relayed", "expanded":
		return a
	case "expired": // SendGrid
		return "failed"
	}
	return ""
}

// readText adds text to the prose, up to the returned header. That is the first block with a
// Message-ID or our own field.
func (r *dsnParser) readText(text []byte) {
	for len(text) > 0 && !r.returned {
		block, rest := CutHeader(text)
		r.readHeader(block)
		if !r.returned && len(r.prose) < maxProse {
			r.prose = append(r.prose, block[:min(len(block), maxProse-len(r.prose))]...)
			r.prose = append(r.prose, '\n')
		}
		text = rest
	}
}

// readHeader takes recipients and tags from a block that may be the header of the returned mail.
func (r *dsnParser) readHeader(block []byte) {
	h := ParseHeader(block)
	if h.has("to") && len(r.to) < probes.MaxTags {
		r.to = append(r.to, addressIn(h.get("to")))
	}
	if !h.has(tagFields...) {
		return
	}

	isCanarySubject, _ := matchSubject(h.get("subject"))
	r.returned = true
	r.returnsOther = h.isReply() || h.has("subject") && !isCanarySubject
	r.addTags(TagsIn(block))
}

// delayWords mark a notice of delay that has no status.
var delayWords = regexp.MustCompile(
	`(?i)delayed|will be retried|will continue to try|will keep trying|do not need to resend|not yet been delivered`)

// inferAction sets Action for a mail without a status (qmail, old Exim, Google), and reports whether
// the mail is a DSN. It must have two of three signs: it comes from a mail system, it is automatic,
// it returns a header. This excludes replies and out-of-office notes.
func (r *dsnParser) inferAction(header Header) bool {
	mailer := header.isFromMailer()
	program := header.isAutomatic()
	hasBoth := mailer && program
	hasEither := mailer || program
	if enough := hasBoth || hasEither && r.returned; !enough {
		return false
	}

	r.Prose = true
	r.to = append(r.to, header.values("x-failed-recipients")...)
	r.to = r.to[:min(len(r.to), maxRecipients)]
	r.Action = "failed"
	if delayWords.MatchString(header.get("subject")) || delayWords.Match(r.prose) {
		r.Action = "delayed"
	}
	return true
}
