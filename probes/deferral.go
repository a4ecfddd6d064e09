package probes

import (
	"errors"
	"regexp"
)

// IsGreylisted reports whether the reply in err announces greylisting (RFC 6647), at RCPT or
// after the message. Rate and connection limits do not count, although they also use 4.7.x.
func IsGreylisted(err error) bool {
	e := temporaryRefusal(err)
	if e == nil {
		return false
	}

	o, hint := ClassifyRefusal(e.Stage, e.Reply.String())
	limited := hint != ""
	hasSign := greylistPattern.MatchString(e.Reply.Text) || e.Reply.Enhanced == "4.7.1"
	return o == Throttled && !limited && hasSign
}

// IsAmbiguousDeferral reports whether a reply has the code of greylisting, 4.7.1, and names no reason.
// A filter that fails sends the same for every mail.
func IsAmbiguousDeferral(r Reply) bool {
	return IsGreylisted(&Error{Stage: StageEnvelope, Reply: r}) && !greylistPattern.MatchString(r.Text)
}

var greylistPattern = regexp.MustCompile(`(?i)gr[ea]y.?list`)

// IsDeferred reports whether the reply in err could be greylisting, announced or not. OpenBSD's
// spamd replies "451 Temporary failure, please try again later", and Postfix's postscreen "450
// 4.3.2 Service currently unavailable". A failing server sends the same replies.
func IsDeferred(err error) bool {
	e := temporaryRefusal(err)
	if e == nil {
		return false
	}

	o, _ := ClassifyRefusal(e.Stage, e.Reply.String())
	isUnannounced := o == Failed && (e.Reply.Code == 450 || e.Reply.Code == 451)
	return isUnannounced || IsGreylisted(err)
}

// temporaryRefusal returns err if it is a 4xx reply to envelope or data, and nil otherwise.
func temporaryRefusal(err error) *Error {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Reply.Code/100 != 4 {
		return nil
	}
	if e.Stage != StageEnvelope && e.Stage != StageData {
		return nil
	}
	return e
}

// UndeliveredOutcome returns the outcome of a mail that got this reply after DATA, or none, and
// never arrived. Greylisting and limits count as they do at RCPT.
func UndeliveredOutcome(r Reply) Outcome {
	if o, _ := ClassifyBounce(r); o != Bounced && !IsAmbiguousDeferral(r) {
		return o
	}
	return Failed
}
