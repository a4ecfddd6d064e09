package agent

import (
	"slices"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
)

// An IMAP proxy whose mailbox server is dead answers each login with NO, in words of its own and without a response
// code. Some servers refuse a wrong password in the same way. So if a login that has worked is refused like that, we log
// in at the account's submission server. If that accepts the same secret, our password is not the cause.

// loginCheck is what a mailbox knows about its secret. Only the reader's goroutine uses it.
type loginCheck struct {
	account   reader.Config
	hasWorked bool // the mailbox has been read, also before a restart

	// These hold until the mailbox is read again.
	isAccepted bool      // by the submission server
	due        time.Time // of the next login there
}

// refusedPause is the time between two logins at a submission server that refuses the secret too. Wrong passwords lock an account.
const refusedPause = time.Hour

// workedKey returns the key under which the journal keeps loginCheck.hasWorked.
func (m *mailbox) workedKey() string { return m.placesKey + "/worked" }

// recordLogin records that the mailbox can be read.
func (m *mailbox) recordLogin() {
	if !m.login.hasWorked {
		m.agent.journal.saveJSON(m.workedKey(), true)
	}
	m.login = loginCheck{account: m.login.account, hasWorked: true}
}

// acceptedPause is the time between two logins at a submission server that accepts the secret.
const acceptedPause = 5 * time.Minute

// confirmSecret implements reader.Handler.ConfirmSecret. It sends no mail, and may block for one SMTP dialogue.
func (m *mailbox) confirmSecret() bool {
	a, l := m.agent, &m.login
	i := slices.IndexFunc(a.routes, func(r *route) bool { return r.logsInAs(l.account) })
	if !l.hasWorked || i < 0 || time.Now().Before(l.due) {
		return l.isAccepted
	}

	err := probes.AsError(probes.StageAuth, smtp.LogIn(m.ctx, a.routes[i].Submit))
	switch {
	case err == nil:
		l.isAccepted = true
		l.due = time.Now().Add(a.timing.Scale(acceptedPause))
	case err.Outcome == probes.AuthFailed, err.Outcome == probes.Policy:
		l.isAccepted = false
		l.due = time.Now().Add(refusedPause)
	default: // the server has not judged the secret
		l.due = time.Now().Add(a.timing.Upkeep)
	}
	return l.isAccepted
}

// logsInAs reports whether the route submits by SMTP with the user name and the secret of a mailbox.
func (r *route) logsInAs(c reader.Config) bool {
	s := r.Submit
	isSameSecret := s.Tokens == c.Tokens && s.Password.RevealValue() == c.Password.RevealValue()
	return r.Protocol != probes.Graph && s.Username != "" && s.Username == c.Username && isSameSecret
}
