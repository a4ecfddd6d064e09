package mailsim

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Mode is how the provider treats a user's mail. A new mode applies from the next RCPT
// on, also in open sessions.
type Mode struct {
	name  string
	after time.Duration
	reply string
}

// The modes without an argument.
var (
	Normal         = Mode{}                        // deliver after the healthy delay
	Hold           = Mode{name: "hold"}            // accept, and queue until Release
	Drop           = Mode{name: "drop"}            // accept, then discard
	Dup            = Mode{name: "dup"}             // deliver two copies
	Junk           = Mode{name: "junk"}            // deliver to the junk folder
	Bounce         = Mode{name: "bounce"}          // accept, then bounce (RFC 3464)
	BounceOfCopy   = Mode{name: "bounce-of-copy"}  // bounce a copy for a colleague, then deliver
	BounceOfAlias  = Mode{name: "bounce-of-alias"} // bounce, and name the mailbox behind the address
	BounceTerse    = Mode{name: "bounce-terse"}    // bounce without the original header
	Reject         = Mode{name: "reject"}          // 550 5.7.1 at RCPT
	Defer          = Mode{name: "defer"}           // 451 4.7.1 at RCPT
	RejectData     = Mode{name: "reject-data"}     // 550 5.7.1 after the message
	DeferData      = Mode{name: "defer-data"}      // 451 4.7.1 after the message
	DeferDelivered = Mode{name: "defer-delivered"} // deliver, but reply 451 4.3.0
	CutAfterData   = Mode{name: "cut-after-data"}  // deliver, but disconnect without a reply
	Alter          = Mode{name: "alter"}           // add a subject prefix and a footer
	Rewrite        = Mode{name: "rewrite"}         // see RewriteLikeExchange
	OverLimit      = Mode{name: "over-limit"}      // see BounceLikeGmail
)

// The names of the modes with an argument.
const (
	late     = "late"
	slow     = "slow"
	greylist = "greylist"
	delay    = "delay"
	answer   = "answer"
	returned = "return"
	sorted   = "sort"
	sandbox  = "sandbox"
	dynamic  = "dynamic-delivery"
)

// RcptReply refuses RCPT with a reply such as "452 4.3.1 insufficient system storage".
func RcptReply(reply string) Mode { return Mode{name: answer, reply: reply} }

// Return rewrites a mail and bounces it with a reply such as "550 5.7.708 denied", as Exchange does.
func Return(reply string) Mode { return Mode{name: returned, reply: reply} }

// SortInto delivers to a folder, such as one from Provider.CreateFolder.
func SortInto(folder string) Mode { return Mode{name: sorted, reply: folder} }

// LateDelivery delivers d later than usual.
func LateDelivery(d time.Duration) Mode { return Mode{name: late, after: d} }

// RcptDelay replies to RCPT after d, and delivers as usual.
func RcptDelay(d time.Duration) Mode { return Mode{name: slow, after: d} }

// Greylist defers RCPT until d after the first attempt with the same return path and
// recipient. Like OpenBSD's spamd, it gives no reason.
func Greylist(d time.Duration) Mode { return Mode{name: greylist, after: d} }

// Delay sets the healthy delivery delay of all users, 10 ms at first. It leaves the
// current mode in place, and later modes keep the delay.
func Delay(d time.Duration) Mode { return Mode{name: delay, after: d} }

// String returns the mode's name and argument, such as "late 1m0s".
func (m Mode) String() string {
	switch m.name {
	case late, slow, greylist, delay, sandbox, dynamic:
		return m.name + " " + m.after.String()
	case answer, returned, sorted:
		return m.name + " " + m.reply
	}
	return cmp.Or(m.name, "normal")
}

// ParseMode is the inverse of Mode.String.
func ParseMode(s string) (Mode, error) {
	switch name, arg, _ := strings.Cut(s, " "); name {
	case answer, returned:
		m := Mode{name: name, reply: arg}
		_, err := m.parseReply()
		return m, err
	case sorted:
		return SortInto(arg), nil
	case late, slow, greylist, delay, sandbox, dynamic:
		if d, err := time.ParseDuration(arg); err == nil && d >= 0 {
			return Mode{name: name, after: d}, nil
		}
	}

	for _, m := range []Mode{Normal, Hold, Drop, Dup, Junk, Bounce, BounceTerse, Reject, Defer,
		RejectData, DeferData, DeferDelivered, CutAfterData, Alter, Rewrite, OverLimit, Quarantine, Strip, JunkAttachments} {
		if m.String() == s {
			return m, nil
		}
	}
	return Mode{}, fmt.Errorf("invalid mode %q", s)
}

// Selectors for Set and Release. Mail within the provider's own domains is neither.
const (
	In  = "<in>"  // mail from other domains to its own
	Out = "<out>" // mail to other domains
)

// Set sets the mode of some mail, or without users of all mail. A user may also be "from:domain", the IP address
// of a client, a recipient's address or "@domain", In or Out. If several match, they win in that order.
func (p *Provider) Set(mode Mode, users ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	switch {
	case mode.name == delay:
		p.transit = mode.after
	case len(users) == 0:
		clear(p.each)
		p.all = mode
	default:
		for _, u := range users {
			p.each[strings.ToLower(u)] = mode
		}
	}
}

// Mode returns the current mode of a user.
func (p *Provider) Mode(user string) Mode {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.modeLocked(user)
}

// modeOf returns the current mode of a recipient's mail.
func (p *Provider) modeOf(r recipient) Mode {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.modeLocked(r.selectors...)
}

func (p *Provider) modeLocked(selectors ...string) Mode {
	for _, s := range selectors {
		if m, ok := p.each[strings.ToLower(s)]; ok {
			return m
		}
	}
	return p.all
}

// ReplyTimes are how long a provider keeps its own users waiting, in any mode. At first they are zero.
type ReplyTimes struct {
	Login time.Duration // in SMTP and IMAP

	// Submission is for each message. Half of it passes at RCPT, and half when the message is already queued.
	Submission time.Duration
}

// SetReplyTimes applies from the next command on, also in open sessions.
func (p *Provider) SetReplyTimes(t ReplyTimes) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replyTimes = t
}

func (p *Provider) currentReplyTimes() ReplyTimes {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.replyTimes
}
