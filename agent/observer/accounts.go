package observer

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Each account has three parts that can break: its sending, its reading, and the space in its mailbox.
//
// The sending or the reading counts as broken after two refused logins in a row, until the same kind of login works.
// Servers ban a client that keeps trying a wrong password, so this file also says when the next try is allowed.
//
// The space counts as broken once a server says that the mailbox is full. That ends when a canary arrives there. If the
// server had refused the account's mail to itself, it also ends when the server accepts such mail again.

const (
	// A password may be refused maxRefusals times in refusalWindow. By default, fail2ban bans at five in ten minutes.
	maxRefusals   = 4
	refusalWindow = 10*time.Minute + time.Second

	loginPause   = 5 * time.Minute // the time between two tries of a login that keeps being refused
	longestLogin = time.Minute     // a try that has no result after this time is assumed to have been given up

	spaceCheckPause = 30 * time.Minute // the time between two canaries that check whether a mailbox is full
	maxRechecks     = 5                // how many routes are tried at once when their account works again
)

// Accounts names the accounts that a route uses. Sender is "" for mail that goes straight to an MX server, and Mailbox
// for mail to the region's port.
type Accounts struct{ Sender, Mailbox string }

// Login is one kind of login to an account.
type Login struct {
	Account   string
	IsReading bool // it is the login to the mailbox; otherwise the one for sending
}

// Refusal is a server's reply which shows that an account's login is refused, or that its mailbox is full. The zero
// value means that there is none.
type Refusal struct {
	Since  time.Time `json:"Since"`
	Reason string    `json:"Reason"` // the newest reply, without secrets
	Hint   string    `json:"Hint"`   // what to do; may be empty
}

type accounts struct {
	byName  map[string]*account
	order   []*account
	version int // counts the changes that must be saved
}

// account is what the region knows about one of its accounts.
type account struct {
	Password string `json:"Password"` // a fingerprint of the password, or "" if it uses tokens
	Sending  login  `json:"Sending"`
	Reading  login  `json:"Reading"`

	Full       spans  `json:"Full"` // the times in which its mailbox was full
	FullReason string `json:"FullReason"`

	// RefusesAtOnce is set while the server refuses the account's mail to itself at submission, for lack of space.
	RefusesAtOnce bool `json:"RefusesAtOnce"`

	routes       []Route   // the routes on which it sends plain canaries
	firstRefused time.Time // the first refusal since both logins last worked; zero after a restart
	spaceChecked time.Time // when the account last mailed itself to check whether its mailbox is full
	hasRecovered bool      // it can send again, and its routes have yet to be retried
}

// login counts the refusals of one kind of login, sending or reading, since that last worked.
type login struct {
	Refusal
	InARow  int         `json:"InARow"`  // how often it has been refused in a row
	Refused []time.Time `json:"Refused"` // the times of the newest refusals of the present password

	tried    time.Time // when the newest try began, or was asked for
	isTrying bool
}

func (a *account) logins(isReading bool) (own, other *login) {
	if isReading {
		return &a.Reading, &a.Sending
	}
	return &a.Sending, &a.Reading
}

// isBroken reports whether the account's login for reading, or for sending, has been refused twice in a row. Once is
// enough if the other of the two is broken already.
func (a *account) isBroken(isReading bool) bool {
	own, other := a.logins(isReading)
	return own.InARow >= 2 || own.InARow == 1 && other.InARow >= 2
}

// UseAccounts says which accounts a route uses. Call it before Restore. Without it, no account is ever taken to be
// broken.
func (o *Observer) UseAccounts(route Route, names Accounts) {
	o.routes[route].accounts = names
	o.accounts.named(names.Mailbox)
	if a := o.accounts.named(names.Sender); a != nil && route.Variant == (roster.Variant{}) {
		a.routes = append(a.routes, route)
	}
}

// UsePassword gives the fingerprint of an account's password, which changes when the password does. Call it before
// Restore. Only accounts with a password have their logins held back.
func (o *Observer) UsePassword(account, fingerprint string) {
	o.accounts.named(account).Password = fingerprint
}

// named returns an account, which it adds if need be. It returns nil for "".
func (all *accounts) named(name string) *account {
	if name != "" && all.byName[name] == nil {
		all.byName[name] = &account{}
		all.order = append(all.order, all.byName[name])
	}
	return all.byName[name]
}

// nextLogin returns the earliest time at which a login may be tried, so that the server does not ban us. It returns
// zero if the login worked the last time.
//
// A single refusal is tried again at once, since large providers refuse a good login now and then. Sending and reading
// share the four refusals that are allowed in ten minutes. If only one of them fails, it may use three, so that the
// other never has to wait.
//
// The pauses count from the account's first refusal. So one try comes ten minutes after that, however slow the earlier
// ones were, and before the alert that the monitor cannot test.
func (a *account) nextLogin(now time.Time, isReading bool, t roster.Timing) (next time.Time) {
	own, other := a.logins(isReading)
	if a.Password == "" || len(own.Refused) == 0 {
		return next
	}
	if a.isBroken(isReading) {
		first, pause := cmp.Or(a.firstRefused, own.Since), t.Scale(loginPause)
		next = first.Add(own.Refused[len(own.Refused)-1].Sub(first).Truncate(pause) + pause)
	}

	allowed := maxRefusals
	if len(other.Refused) == 0 || other.isTrying && now.Sub(other.tried) < longestLogin {
		allowed--
	}
	refused := slices.SortedFunc(slices.Values(slices.Concat(own.Refused, other.Refused)), time.Time.Compare)
	if n := len(refused); n >= allowed {
		next = instant.Max(next, refused[n-allowed].Add(t.Scale(refusalWindow)))
	}
	return next
}

// BeginLogin asks whether a login may be tried now. If so, it returns zero, and the caller must follow with
// RecordLogin. Otherwise it returns when to ask again.
func (o *Observer) BeginLogin(now time.Time, l Login) time.Time {
	a := o.accounts.named(l.Account)
	if next := a.nextLogin(now, l.IsReading, o.timing); next.After(now) {
		return next
	}

	own, _ := a.logins(l.IsReading)
	own.tried = now
	own.isTrying = true
	return time.Time{}
}

// WasRefused reports whether a login was refused the last time that a server accepted or refused it.
func (o *Observer) WasRefused(l Login) bool {
	own, _ := o.accounts.named(l.Account).logins(l.IsReading)
	return own.InARow > 0
}

// RecordLogin takes the result of a login, or of the submission that began with it. err is nil if that has worked. Call
// it before recording the canary or the failed scan.
func (o *Observer) RecordLogin(now time.Time, l Login, err *probes.Error) {
	a := o.accounts.named(l.Account)
	own, other := a.logins(l.IsReading)
	own.isTrying = false

	switch {
	case err != nil && err.Outcome == probes.AuthFailed:
		if own.InARow == 0 && other.InARow == 0 {
			a.firstRefused = now
		}
		own.Refusal = Refusal{Since: cmp.Or(own.Since, now), Reason: err.Reason(), Hint: err.Hint}
		own.InARow++
		own.Refused = append(own.Refused[max(0, len(own.Refused)-maxRefusals+1):], now)
		o.accounts.version++
	case own.InARow > 0 && (err == nil || err.ShowsWorkingSecret()):
		*own = login{}
		o.accounts.version++
		a.hasRecovered = a.hasRecovered || !l.IsReading
	}
}

// LoginTrouble returns the refusal that has broken a login, or zero if it is not broken.
func (o *Observer) LoginTrouble(l Login) Refusal {
	a := o.accounts.byName[l.Account]
	if a == nil || !a.isBroken(l.IsReading) {
		return Refusal{}
	}
	own, _ := a.logins(l.IsReading)
	return own.Refusal
}

// retryLogins returns a canary for each account whose refused login for sending may be tried again now. Its next
// scheduled canary could be an hour away. Once the account works again, it returns a canary for each route whose newest
// one failed because of that account.
func (o *Observer) retryLogins(now time.Time, hasCome func(time.Time) bool) (due []Extra) {
	for _, a := range o.accounts.order {
		if a.hasRecovered {
			a.hasRecovered = false
			refused := o.listRefused(a)
			for _, route := range refused[:min(len(refused), maxRechecks)] {
				due = append(due, Extra{Route: route, Kind: FollowUp})
			}
		}

		l := &a.Sending
		isRetried := len(l.Refused) == 0 || l.tried.After(l.Refused[len(l.Refused)-1])
		if len(a.routes) == 0 || !a.isBroken(false) && isRetried {
			continue
		}

		pause := o.timing.FollowUp
		if isRetried || a.Password == "" && a.isBroken(false) { // in the other cases, nextLogin adds the pause
			pause = o.timing.Scale(loginPause)
		}
		if hasCome(instant.Max(l.tried.Add(pause), a.nextLogin(now, false, o.timing))) {
			l.tried = now
			due = append(due, Extra{Route: append(o.listRefused(a), a.routes[0])[0], Kind: LoginRetry})
		}
	}
	return due
}

// listRefused returns the routes whose newest canary has failed because this account was refused, and on which no other
// canary is under way.
func (o *Observer) listRefused(a *account) []Route {
	return slices.DeleteFunc(slices.Clone(a.routes), func(route Route) bool {
		r := o.routes[route]
		if r.newest == nil || len(r.awaited) > 0 {
			return true
		}
		c, _ := o.feed.Find(r.newest.ID)
		return c.Excuse != excuse.Account
	})
}

// recordSpace notes whether a canary shows that its mailbox is full, or has room again. If a server refuses a
// submission for lack of space, it may mean the sender's mailbox. So that counts only if the account mails itself.
func (o *Observer) recordSpace(now time.Time, route Route, c probes.Canary) {
	names := o.routes[route].accounts
	a := o.accounts.byName[names.Mailbox]
	isAboutRecipient := c.Stage == probes.StageTransit || names.Sender == "" || names.Sender == names.Mailbox
	isToItself := names.Sender == names.Mailbox

	switch {
	case a == nil:
	case c.Outcome == probes.Policy && isAboutRecipient && probes.ConcernOf(c.Reply) == probes.ConcernsMailbox:
		if !c.IsContent { // a content canary may be too large while plain mail still fits
			o.recordFull(now, names.Mailbox, c.Reply.String())
			a.RefusesAtOnce = a.RefusesAtOnce || isToItself && c.Stage < probes.StageTransit
		}
	case !a.isFull() || !c.AttemptStart().Add(c.Latency).After(a.Full[len(a.Full)-1].From):
	case c.Outcome.HasArrived(), a.RefusesAtOnce && isToItself && c.Outcome == probes.InFlight:
		a.Full.endAt(now)
		a.RefusesAtOnce = false
		o.accounts.version++
	}
}

// recordFull records that a server has called an account's mailbox full.
func (o *Observer) recordFull(now time.Time, account, reason string) {
	a := o.accounts.named(account)
	if a == nil || a.isFull() {
		return
	}

	a.Full.add(span{now, now.Add(forever)})
	a.FullReason = reason
	o.accounts.version++

	// The canaries that are awaited now cannot arrive either.
	for _, route := range o.order {
		for _, id := range o.routes[route].awaited {
			c, isKnown := o.feed.Find(id)
			if c = o.newestState(c); isKnown && c.IsAbsent() && o.routes[route].accounts.Mailbox == account {
				c.Known = now
				o.publish(c)
			}
		}
	}
}

func (a *account) isFull() bool {
	n := len(a.Full)
	return n > 0 && a.Full[n-1].To.Sub(a.Full[n-1].From) > forever/2
}

// SpaceTrouble returns the reply in which a server has called an account's mailbox full, or zero if it is not known to
// be full.
func (o *Observer) SpaceTrouble(account string) Refusal {
	a := o.accounts.byName[account]
	if a == nil || !a.isFull() {
		return Refusal{}
	}
	return Refusal{Since: a.Full[len(a.Full)-1].From, Reason: a.FullReason, Hint: probes.HintOfFullMailbox}
}

// checkSpace has an account mail itself when a relay's mail to it keeps failing. We may not see the relay's bounces,
// but the account's own server tells us at once if the mailbox is full. tests are the mails to fresh plus addresses
// that are about to be sent, which show that a route keeps failing.
func (o *Observer) checkSpace(now time.Time, tests []Extra) (due []Extra) {
	for _, test := range tests {
		name := o.routes[test.Route].accounts.Mailbox
		a := o.accounts.byName[name]
		if a == nil || test.IsContent || now.Sub(a.spaceChecked) < o.timing.Scale(spaceCheckPause) {
			continue
		}

		if i := slices.IndexFunc(a.routes, func(r Route) bool { return o.routes[r].accounts.Mailbox == name }); i >= 0 {
			a.spaceChecked = now
			due = append(due, Extra{Route: a.routes[i], Kind: FollowUp})
		}
	}
	return due
}

// addBroken sets which parts of a route's accounts were broken while a canary was under way.
func (all *accounts) addBroken(b *excuse.Broken, names Accounts, c *observation.Observation) {
	if a := all.byName[names.Sender]; a != nil {
		b.Sending = a.isBroken(false) && !c.Known.Before(a.Sending.Since)
	}
	if a := all.byName[names.Mailbox]; a != nil {
		b.Reading = a.isBroken(true) && !c.Known.Before(a.Reading.Since)
		b.Space = a.Full.overlap(c.Sent, c.Known)
	}
}

func (all *accounts) save() map[string]account {
	saved := map[string]account{}
	for name, a := range all.byName {
		if a.Sending.InARow > 0 || a.Reading.InARow > 0 || len(a.Full) > 0 {
			copied := *a
			copied.Sending.Refused = slices.Clone(a.Sending.Refused)
			copied.Reading.Refused = slices.Clone(a.Reading.Refused)
			copied.Full = slices.Clone(a.Full)
			saved[name] = copied
		}
	}
	return saved
}

// restore loads the saved state of the accounts. A new password may be tried at once, but its login counts as broken
// until it has worked.
func (all *accounts) restore(saved map[string]account) {
	for name, a := range all.byName {
		old := saved[name]
		a.Full, a.FullReason, a.RefusesAtOnce = old.Full, old.FullReason, old.RefusesAtOnce
		a.Sending = login{Refusal: old.Sending.Refusal, InARow: old.Sending.InARow}
		a.Reading = login{Refusal: old.Reading.Refusal, InARow: old.Reading.InARow}
		if old.Password == a.Password {
			a.Sending.Refused, a.Reading.Refused = old.Sending.Refused, old.Reading.Refused
		}
	}
}

// forgetFuture sets each saved time that lies in the future to now. The clock may have been set back since they were
// saved.
func (a *account) forgetFuture(now time.Time) {
	for _, l := range []*login{&a.Sending, &a.Reading} {
		l.Since = instant.Min(l.Since, now)
		for i, at := range l.Refused {
			l.Refused[i] = instant.Min(at, now)
		}
	}
	a.Full.endBy(now, forever)
}
