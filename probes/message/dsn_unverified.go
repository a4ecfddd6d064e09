package message

import (
	"slices"
	"strings"

	"mailquorum/probes"
)

// Anybody can send a bounce without a tag, so much less of it is read than of one with a tag. The limits are in bytes.
const (
	maxUnverifiedBody = 24 << 10 // before it is decoded
	maxUnverifiedPart = 2 << 10
	maxUnverifiedText = 6 << 10 // of all parts
)

// UnverifiedBounce is a bounce without a tag. Mimecast's quotes nothing of the mail. Barracuda's and MessageLabs' quote
// only the header, from which Microsoft Graph may have dropped our field. Anybody can forge one, so it must not change
// an outcome, and its reply must not reach a notification or the public view.
type UnverifiedBounce struct {
	Reply probes.Reply // why the mail has failed; zero if no reason was found

	recipients []string // through baseAddress; at most maxRecipients
}

// Names reports whether the bounce is about mail to an address. It ignores case and plus suffixes.
func (b UnverifiedBounce) Names(address string) bool {
	return slices.Contains(b.recipients, baseAddress(address))
}

// String returns a clause for the operator, which says that the bounce is unverified before it quotes the reply.
func (b UnverifiedBounce) String() string {
	if b.Reply == (probes.Reply{}) {
		return "an unverified bounce names the recipient, and gives no reason"
	}
	return "an unverified bounce says: " + b.Reply.String()
}

// ReadUnverifiedBounce parses the start of a mail that has no tag. It returns false unless the mail says that the
// delivery to some address has failed for good. It is cheap enough for a stranger's mail.
func ReadUnverifiedBounce(mail []byte) (UnverifiedBounce, bool) {
	header := ParseHeader(mail)
	if !header.looksLikeDSN() {
		return UnverifiedBounce{}, false
	}

	_, body := CutHeader(mail)
	mail = mail[:len(mail)-max(0, len(body)-maxUnverifiedBody)]

	var r dsnParser
	room := maxUnverifiedText
	for _, p := range decodeParts(mail, maxPartDepth) {
		p.content = p.content[:min(len(p.content), maxUnverifiedPart, room)]
		room -= len(p.content)
		r.readPart(p)
	}
	if r.Action == "" && !r.inferAction(header) && header.isFromMailer() && !delayWords.Match(r.prose) {
		r.Action = "failed" // Microsoft Graph does not always return the empty return path
	}
	if !r.Failed() {
		return UnverifiedBounce{}, false
	}

	prose := string(r.prose[:min(len(r.prose), maxUnverifiedPart)])
	prose = strings.ReplaceAll(prose, "\n-- ", "\n") // Mimecast's bullets
	named := findAddresses(prose + " " + strings.Join(r.to, " "))
	r.to = named
	r.findQuotedReason(continued.ReplaceAllString(prose, " $1"))

	if r.Recipient != "" { // the text may name the sender too
		named = []string{r.Recipient}
	}
	b := UnverifiedBounce{Reply: r.Reply}
	for _, address := range named {
		b.recipients = append(b.recipients, baseAddress(address))
	}
	return b, len(named) > 0
}

// findAddresses returns the first maxRecipients words of a text that have an @.
func findAddresses(text string) (addresses []string) {
	isSeparator := func(c rune) bool { return c <= ' ' || strings.ContainsRune(`<>()[],;:"`, c) }
	for word := range strings.FieldsFuncSeq(text, isSeparator) {
		if strings.Contains(word, "@") && len(addresses) < maxRecipients {
			addresses = append(addresses, strings.Trim(word, ".'"))
		}
	}
	return addresses
}

// baseAddress returns an address in lower case, without brackets, a plus suffix or a secret part.
func baseAddress(address string) string {
	local, domain, _ := strings.Cut(strings.Trim(probes.Clean(lowerASCII(address)), "<>"), "@")
	local, _, _ = strings.Cut(local, "+")
	return local + "@" + domain
}
