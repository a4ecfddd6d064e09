package probes

import (
	"strings"
	"time"
)

// Hop is one Received field (RFC 5321 section 4.4). Its time comes from that server's clock.
type Hop struct {
	From  string        `json:"from,omitempty"`
	By    string        `json:"by,omitempty"`
	With  string        `json:"with,omitempty"`
	ID    string        `json:"id,omitempty"` // by which that server's company finds the mail: see IDName
	TLS   HopTLS        `json:"tls,omitempty"`
	At    time.Time     `json:"at,omitzero"`
	Delay time.Duration `json:"delay,omitempty"` // since the hop before; negative where clocks disagree
	Skew  bool          `json:"skew,omitempty"`  // Delay is negative
}

// HopTLS says whether a server got a mail over TLS. It is empty if the Received field cannot tell, if the mail did
// not come by SMTP, or if it stayed within one company.
type HopTLS string

// The values of HopTLS that say something.
const (
	WithTLS    HopTLS = "yes"
	WithoutTLS HopTLS = "no" // SMTP from another company, and the field shows no TLS
)

// IDName returns what the server's company calls Hop.ID: "queue ID", or "network message ID" at Exchange.
func (h Hop) IDName() string {
	if h.IsExchange() {
		return "network message ID"
	}
	return "queue ID"
}

// IsExchange reports whether the server is Microsoft Exchange, online or on premises.
func (h Hop) IsExchange() bool {
	with := strings.ToLower(h.With)
	return strings.HasPrefix(with, "microsoft smtp") || with == "mapi"
}

// SlowestHop returns the server that held the mail longest, and for how long. It skips
// hops whose clocks disagree, and returns "" if none is left.
func SlowestHop(hops []Hop) (server string, kept time.Duration) {
	before := -1 // the previous hop that has a time
	for i, h := range hops {
		if h.At.IsZero() {
			continue
		}
		clocksAgree := before >= 0 && !h.Skew && !hops[before].Skew
		if clocksAgree && h.Delay > kept {
			server = hops[before].By
			kept = h.Delay
		}
		before = i
	}
	return server, kept
}

// AuthResults holds the receiver's SPF, DKIM and DMARC results (RFC 8601).
type AuthResults struct {
	Server string `json:"server,omitempty"` // authserv-id; empty where the provider writes none (Microsoft)
	SPF    string `json:"spf,omitempty"`    // a result of RFC 8601 section 2.7, "other", or empty: not reported
	DKIM   string `json:"dkim,omitempty"`   // pass if any signature passed
	DMARC  string `json:"dmarc,omitempty"`
}

// AuthWords are the results of RFC 8601 section 2.7, and "other" for all the rest.
var AuthWords = [...]string{
	"none", "pass", "fail", "policy", "neutral", "temperror", "permerror", "hardfail", "softfail", "other",
}

// EachMethod calls f for each method that has a result, in a fixed order.
func (a AuthResults) EachMethod(f func(method, result string)) {
	for _, p := range [][2]string{{"spf", a.SPF}, {"dkim", a.DKIM}, {"dmarc", a.DMARC}} {
		if p[1] != "" {
			f(p[0], p[1])
		}
	}
}

// String returns the results on one line: "spf=pass dkim=fail dmarc=none".
func (a AuthResults) String() string {
	var parts []string
	a.EachMethod(func(method, result string) { parts = append(parts, method+"="+result) })
	return strings.Join(parts, " ")
}
