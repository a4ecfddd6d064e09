package probes

import (
	"net/netip"
	"strings"
)

// TagMark is the placeholder for the tag in a configured address: "canary+{tag}@example.com".
const TagMark = "{tag}"

// WithTag replaces the TagMark in address, if there is one, with the tag.
func WithTag(address, tag string) string { return strings.Replace(address, TagMark, tag, 1) }

// WithPlus adds a detail to the local part of an address (RFC 5233): canary+x7k2q9@example.com. It extends a detail
// that is there already, and returns the address unchanged for "".
func WithPlus(address, detail string) string {
	local, domain, _ := strings.Cut(address, "@")
	switch {
	case detail == "":
		return address
	case strings.Contains(local, "+"):
		return local + "-" + detail + "@" + domain
	}
	return local + "+" + detail + "@" + domain
}

const alnum = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

// ValidAddress reports whether canaries may use the mail address s. The local part has 1 to
// 64 letters, digits and . _ + - = (no dot first, last or doubled), and the domain passes
// ValidHost. RFC 5321 allows more, but this alphabet cannot end a line, bracket or comment.
func ValidAddress(s string) bool {
	local, domain, ok := strings.Cut(s, "@")
	if !ok || !IsWord(local, 64, "._+-=") {
		return false
	}
	hasStrayDot := local[0] == '.' || local[len(local)-1] == '.' || strings.Contains(local, "..")
	return !hasStrayDot && ValidHost(domain)
}

// ValidHost reports whether s is a host or domain name: labels of 1 to 63
// letters, digits and inner hyphens, 253 characters in all, no final dot.
func ValidHost(s string) bool {
	if len(s) == 0 || len(s) > 253 {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if !IsWord(label, 63, "-") || label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
	}
	return true
}

// ValidHello reports whether a client may call itself s in EHLO: a host name, or an
// address literal, "[192.0.2.1]" or "[IPv6:2001:db8::1]" (RFC 5321 section 4.1.3).
func ValidHello(s string) bool {
	literal, isLiteral := strings.CutPrefix(s, "[")
	literal, ends := strings.CutSuffix(literal, "]")
	if !isLiteral || !ends {
		return ValidHost(s)
	}

	six, isSix := strings.CutPrefix(literal, "IPv6:")
	a, err := netip.ParseAddr(six)
	return err == nil && a.Is6() == isSix && a.Zone() == ""
}

// IsWord reports whether s consists of 1 to maxLen letters, digits and the given signs.
func IsWord(s string, maxLen int, signs string) bool {
	return s != "" && len(s) <= maxLen && strings.Trim(s, alnum+signs) == ""
}
