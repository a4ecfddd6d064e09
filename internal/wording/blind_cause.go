package wording

import "cmp"

// BlindCause is what keeps the monitor from testing. It is equal for all services that one fault hits, and zero if it
// is unknown.
type BlindCause struct {
	Account  string `json:"Account,omitempty"`  // the name of an account that cannot be used
	Provider string `json:"Provider,omitempty"` // who refuses that account, or else where all outside accounts fail
	IsHosts  bool   `json:"IsHosts,omitempty"`  // too few of the monitor's hosts work
	IsPort25 bool   `json:"IsPort25,omitempty"` // too few of them receive mail
}

// Cause returns the refusal as a BlindCause. Two companies that bounce one account's mail are two causes.
func (r AccountRefusal) Cause() BlindCause {
	return BlindCause{Account: r.Account.Name, Provider: cmp.Or(r.Provider().Name, r.Account.Provider)}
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
