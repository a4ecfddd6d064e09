package reader

import "time"

// A session can answer every command and yet show no new mail, which a new login then finds. So a scan proves
// that mail is absent only if its session is new, or as of the last time at which the session has shown any mail.

// DefaultLoginGap is the default of Config.LoginGap.
const DefaultLoginGap = 10 * time.Second

// trustedGaps is for how many times Config.LoginGap a login is believed that has confirmed an absence. An
// outage therefore costs one login in two minutes.
const trustedGaps = 12

// login is what the Recorder knows about the reader's present session.
type login struct {
	began      time.Time
	isCheck    bool // it was made to check an absence
	hasScanned bool
	hasFound   bool      // a canary of ours
	shownMail  time.Time // when it last showed any new mail, or else when it began
	quiet      time.Time // when it last showed that the inbox had no new mail
}

// RecordLogin records that the reader begins a new session. isCheck says that NeedsLogin has asked for it.
func (r *Recorder) RecordLogin(isCheck bool) {
	now := time.Now()
	r.login = login{began: now, shownMail: now, isCheck: isCheck}
}

// NeedsLogin reports whether the reader must begin a new session for a scan that Reader.Scan has requested.
func (r *Recorder) NeedsLogin() bool {
	return r.login.hasScanned && !r.isTrusted() && time.Since(r.login.began) >= r.cfg.LoginGap
}

// isTrusted reports whether the session has lately confirmed that canaries are absent, and none has come since.
func (r *Recorder) isTrusted() bool {
	return r.login.isCheck && !r.login.hasFound && time.Since(r.login.began) < trustedGaps*r.cfg.LoginGap
}

// RecordQuiet records that the inbox had no unread mail when a poll began. That dates the next arrival.
func (r *Recorder) RecordQuiet(began time.Time) { r.login.quiet = began }

// provenTime returns as of when a complete scan shows that mail is absent.
func (r *Recorder) provenTime(began time.Time) time.Time {
	isBelieved := r.login.hasScanned && r.isTrusted()
	if isBelieved || began.Before(r.login.shownMail) {
		return began
	}
	return r.login.shownMail
}
