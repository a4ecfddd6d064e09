package wording

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// BlindCause is what keeps the monitor from testing. It is equal for all services that one fault hits, and zero if it
// is unknown.
type BlindCause struct {
	Account  string `json:"Account,omitempty"`  // the name of an account that cannot be used
	Provider string `json:"Provider,omitempty"` // who refuses that account, or else where all outside accounts fail
	IsHosts  bool   `json:"IsHosts,omitempty"`  // too few of the monitor's hosts work
	IsPort25 bool   `json:"IsPort25,omitempty"` // too few of them receive mail

	// Bounce has the words with which the test messages bounce, if they do. One customer's mail can bounce for a reason
	// of its own, so only bounces in the same words have the same cause.
	Bounce string `json:"Bounce,omitempty"`
}

// plainWord matches the parts of a reply that stay the same from message to message, unlike addresses and IDs.
var plainWord = regexp.MustCompile(`^\pL\p{Ll}*\pP?$|^[45]\.\d+\.\d+$`)

// WithBounce returns the cause for test messages that bounce with a reply.
func (c BlindCause) WithBounce(reply string) BlindCause {
	words := slices.DeleteFunc(strings.Fields(reply), func(word string) bool { return !plainWord.MatchString(word) })
	c.Bounce = cmp.Or(strings.Join(words, " "), "no reply")
	return c
}

// Cause returns the refusal as a BlindCause. Two companies that bounce one account's mail are two causes.
func (r AccountRefusal) Cause() BlindCause {
	cause := BlindCause{Account: r.Account.Name, Provider: cmp.Or(r.Provider().Name, r.Account.Provider)}
	if r.IsBounce && !r.IsFull {
		return cause.WithBounce(r.Reply)
	}
	return cause
}

// WithDependents adds to the alert of CannotTestAlert how many other domains depend on what has failed.
func (n Notification) WithDependents(cause BlindCause, domains int) Notification {
	if domains == 0 {
		return n
	}

	what := "the same hosts"
	switch {
	case cause.Account != "":
		what = "the account " + cause.Account + " too"
	case cause.Provider != "":
		what = "outside accounts at " + cause.Provider + " too"
	}

	return n.adding(Count(domains, "other domain") + byNumber(domains, " depends on ", " depend on ") + what + ".")
}
