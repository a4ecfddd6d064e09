package message

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"mailquorum/probes"
)

var (
	// tlsProtocol matches Hop.With: the names of RFC 3848 and RFC 6531, Cisco's "ESMTP/TLS/AES256-SHA", and qmail's
	// "AES256-SHA encrypted SMTP".
	tlsProtocol = regexp.MustCompile(`(?i)^(?:(?:UTF8|E)?[SL]MTPSA?\b|HTTPS\b|\S+/TLS|\S+ encrypted |encrypted )`)

	// tlsRemark matches the rest of a field: "(version=TLS1_3", "(using TLSv1.3", "(Using TLS)", "(TLS)", "(TLS1.2:" and
	// "with STARTTLS".
	tlsRemark = regexp.MustCompile(
		`(?i)\bversion=(?:TLS|SSL)|\bcipher=\w|\b(?:using|with|over) (?:START)?(?:TLS|SSL)(?:v?\d|[\s):]|$)` +
			`|\((?:TLS|SSL)(?:v?\d[._]\d|v\d|[):])|\sTLS_\w+_SHA|\(Google Transport Security\)|\([\w-]+ encrypted\)`)

	smtpProtocol = regexp.MustCompile(`(?i)^(?:(?:UTF8|E)?SMTPA?\b|Microsoft SMTP)`)

	// silentServer matches Hop.By for Amazon SES and SendGrid, which write the same with and without TLS.
	silentServer = regexp.MustCompile(`(?i)^(?:(?:email|inbound)-smtp\.(?:.+\.)?amazonaws\.com$|(?:geopod-)?ismtpd)`)

	addressLike = regexp.MustCompile(`[\[(](?:IPv6:)?([0-9a-fA-F:.]+)`)
	byKeyword   = regexp.MustCompile(`(?i)\sby\s`)
)

// judgeTLS returns Hop.TLS for a hop that was parsed from these clauses, which still have their comments.
func judgeTLS(h probes.Hop, clauses string) probes.HopTLS {
	isSMTP := smtpProtocol.MatchString(h.With) || isBarracuda(h.By) // which names no protocol
	switch {
	case tlsProtocol.MatchString(h.With), tlsRemark.MatchString(clauses):
		return probes.WithTLS
	case !isSMTP, h.From == "", silentServer.MatchString(h.By), isWithinCompany(h, clauses):
		return ""
	}
	return probes.WithoutTLS
}

// isWithinCompany reports whether a hop's two servers belong together. A private address alone does not
// show that: a company may run its gateway and its mail server in one network, and want TLS between them.
func isWithinCompany(h probes.Hop, clauses string) bool {
	from, by := publicDomain(h.From), publicDomain(h.By)
	if from == by { // also if both have inner names
		return true
	}

	fromLabel, _, _ := strings.Cut(from, ".")
	byLabel, _, _ := strings.Cut(by, ".")
	return (from == "" || fromLabel == byLabel) && comesFromPrivateAddress(clauses)
}

// innerSuffixes end the names that exist only within a network. Proofpoint uses the last two.
var innerSuffixes = []string{"internal", "local", "localdomain", "lan", "corp", "filterd", "mdlocal"}

// HasInnerSuffix reports whether a host's name exists only within a network, as "mx1.corp" does.
func HasInnerSuffix(host string) bool {
	lastLabel := host[strings.LastIndexByte(host, '.')+1:]
	return slices.Contains(innerSuffixes, strings.ToLower(lastLabel))
}

// publicDomain returns the registered domain of a host, or "" for an address or an inner name.
func publicDomain(host string) string {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	_, notAnAddress := netip.ParseAddr(strings.TrimPrefix(host, "ipv6:"))
	if notAnAddress == nil || HasInnerSuffix(host) {
		return ""
	}
	domain, _ := publicsuffix.EffectiveTLDPlusOne(host) // fails for a single label
	return domain
}

// comesFromPrivateAddress judges the last address before "by". An earlier one is what the client has claimed.
func comesFromPrivateAddress(clauses string) (isPrivate bool) {
	from := byKeyword.Split(clauses, 2)[0]
	for _, m := range addressLike.FindAllStringSubmatch(from, 8) {
		if a, err := netip.ParseAddr(m[1]); err == nil {
			isPrivate = a.IsPrivate() || a.IsLoopback() || a.IsLinkLocalUnicast()
		}
	}
	return isPrivate
}
