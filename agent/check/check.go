// Package check sends one canary per route and reports the results, for a new user or for Nagios. It
// needs neither journal nor mesh. Its tags have their own key, so an agent that reads the same mailbox
// ignores them.
package check

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/agent"
	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/imap"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/probes/receiver"
	"mailquorum/probes/smtp"
)

// Options configure a check.
type Options struct {
	Routes    []agent.Route
	Mailboxes []reader.Config
	Paths     []*roster.Path // that the routes of domains should take
	Cluster   string
	Region    string
	Deadline  time.Duration // a canary that is not there by then is reported missing
	Progress  func(Step)    // called with each stage as it ends; one call at a time; may be nil

	// HostKey is the tag key of this host's agent, so that canaries to this host go to the agent's recipient.
	// Nil: it has none yet.
	HostKey *probes.Key
	// Daemon hands out those canaries if it has the port. Nil: the check listens itself.
	Daemon *receiver.Client
}

// Step is a finished stage of a route's canary.
type Step struct {
	Route    string // or the mailbox that will be tried again
	Stage    probes.Stage
	Duration time.Duration
	Err      error // of the stage, if it failed
}

// Result is the outcome of one route's canary.
type Result struct {
	Route     string            `json:"route"`
	Service   string            `json:"service"`
	OK        bool              `json:"ok"`              // delivered to the inbox in time
	Outcome   probes.Outcome    `json:"-"`               // WriteJSON writes its Label
	Stage     probes.Stage      `json:"stage,omitempty"` // where it failed
	Latency   time.Duration     `json:"latency_ns,omitempty"`
	Timings   []probes.Timing   `json:"timings"`
	Reply     string            `json:"reply,omitempty"` // the server's last reply
	QueueID   string            `json:"queue_id,omitempty"`
	TLS       probes.TLSFacts   `json:"tls,omitzero"`
	Egress    string            `json:"egress,omitempty"` // our address, as the server sees it unless there is a NAT
	Server    string            `json:"server,omitempty"` // its address
	Folder    string            `json:"folder,omitempty"`
	Hops      []probes.Hop      `json:"hops,omitempty"`
	Providers map[string]string `json:"providers,omitempty"` // who runs the servers of the hops, by host, where known
	// Warning is about the mail's path, a token that opens too much, or a certificate.
	Warning string `json:"warning,omitempty"`
	Auth    string `json:"authentication,omitempty"` // the receiver's checks: "spf=pass dkim=pass dmarc=pass"
	// Altered has the header fields and body parts that changed in transit.
	Altered []string `json:"altered,omitempty"`
	// MX is a sentence about the MX record of this host, if the route ends here.
	MX    string `json:"mx,omitempty"`
	Error string `json:"error,omitempty"`
	Hint  string `json:"hint,omitempty"` // what to do about it

	HasBadCertificate bool `json:"-"` // it failed because a server's certificate was not accepted

	// Clues are clauses about what may have stopped a canary that has not arrived. A stranger may have written them,
	// so they must stay out of alerts.
	Clues []string `json:"unverified,omitempty"`
}

// run is a check in progress.
type run struct {
	slots     sync.Map // by sender: see awaitSlot
	logins    reader.LoginQueue
	opt       Options
	key       probes.Key
	hostKey   probes.Key // gives the recipient of canaries to this host, and the key of their tags
	mailboxes map[string]*mailbox
	awaited   sync.Map   // probes.ID to *inFlight
	progress  sync.Mutex // serialises Options.Progress
}

// inFlight is a canary that its route waits for.
type inFlight struct {
	seen               chan reader.Sighting // capacity 1
	attachmentDeadline time.Time            // zero unless it is a content canary
	isIncomplete       atomic.Bool          // it was seen without its attachment

	sent      time.Time
	recipient string
	bounce    atomic.Pointer[message.UnverifiedBounce] // the newest that names the recipient
}

// mailbox is a mailbox with the result of its newest scan.
type mailbox struct {
	reader.Reader
	unread     atomic.Pointer[time.Time]    // mail sent before may be there unread
	isReceiver bool                         // it is this host
	where      string                       // its name and server
	err        atomic.Pointer[probes.Error] // nil after a successful scan
	ready      chan struct{}                // closed after the first result that is final
	readyOnce  sync.Once
	address    string                          // of its server
	tls        atomic.Pointer[probes.TLSFacts] // of its newest IMAP login
	lacksJunk  atomic.Bool                     // no junk folder was found

	usesSTARTTLS bool
}

func newMailbox(c reader.Config) *mailbox {
	return &mailbox{
		isReceiver: c.Protocol == probes.Receiver,
		where:      "mailbox " + c.Name + " at " + c.Address,
		address:    c.Address,
		ready:      make(chan struct{}),

		usesSTARTTLS: c.TLS == probes.STARTTLS,
	}
}

// recordScan records a scan's result. It reports whether that is final.
func (m *mailbox) recordScan(err *probes.Error) (final bool) {
	if err != nil {
		err = withServer(m.where, err)
	}
	m.err.Store(err)

	if err != nil && !isLasting(err) {
		return false
	}
	m.readyOnce.Do(func() { close(m.ready) })
	return true
}

// isLasting reports whether a retry is useless: after a refused login, a missing token, a bad certificate, the
// wrong TLS mode, the proxy's refusal of us, or a port that we cannot open.
func isLasting(err *probes.Error) bool {
	proxyStatus, _ := errors.AsType[probes.ProxyRefusal](err)
	isRefused := err.Outcome == probes.AuthFailed || err.Outcome == probes.Policy || proxyStatus/100 == 4
	isBadCertificate := errors.As(err, new(*tls.CertificateVerificationError))
	isWrongMode := errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, imap.ErrNoSTARTTLS)
	op, isNetwork := errors.AsType[*net.OpError](err)
	return isRefused || isBadCertificate || isWrongMode || isNetwork && op.Op == "listen"
}

// unreadError returns why mail sent at that time may be in the mailbox unseen, or nil.
func (m *mailbox) unreadError(sent time.Time) *probes.Error {
	if err := m.err.Load(); err != nil {
		return err
	}
	if unread := m.unread.Load(); unread == nil || !sent.Before(*unread) {
		return nil
	}
	err := errors.New(m.where + ": some mail could not be read, or another program deleted it")
	return probes.AsError(probes.StageRetrieve, err)
}

// withServer returns e with the server's name in its text.
func withServer(where string, e *probes.Error) *probes.Error {
	located := *e
	switch {
	case e.Err != nil:
		located.Err = fmt.Errorf("%s: %w", where, e.Err)
	case e.Reply.Code != 0:
		located.Err = fmt.Errorf("%s: %s", where, e.Reply)
	}
	return &located
}

// Run checks all routes at once. It blocks until each canary was seen, failed or
// missed its deadline.
func Run(ctx context.Context, opt Options) []Result {
	c := &run{opt: opt, key: probes.NewKey([]byte(rand.Text())), mailboxes: map[string]*mailbox{}}
	c.hostKey = *cmp.Or(opt.HostKey, &c.key)
	readCtx, stop := context.WithCancel(ctx)
	defer stop()

	var readers sync.WaitGroup
	for _, mc := range opt.Mailboxes {
		mc.Senders = agent.SenderAddresses(opt.Routes)
		mc.Keys = []probes.Key{c.key, c.hostKey.ForChecks()}
		box := newMailbox(mc)
		box.Reader = c.newReader(mc, c.newHandler(mc.Name, box))
		c.mailboxes[mc.Name] = box
		readers.Go(func() { _ = box.Run(readCtx) }) // its failures came through the handler
	}

	results := make([]Result, len(opt.Routes))
	var wg sync.WaitGroup
	for i, r := range agent.AddressToReceiver(opt.Routes, opt.Mailboxes, c.hostKey) {
		wg.Go(func() { results[i] = c.checkRoute(ctx, r) })
	}
	wg.Wait()
	warnOfRoles(ctx, opt, results)
	c.warnOfCertificates(results)
	c.warnOfJunkFolders(results)

	// Give the mailboxes a moment to delete the canaries.
	time.Sleep(200 * time.Millisecond)
	stop()
	readers.Wait()
	return results
}

// warnOfCertificates adds a warning for each server whose certificate has less than a tenth of its life left, at the
// first route that uses it. The results are those of Options.Routes.
func (c *run) warnOfCertificates(results []Result) {
	isWarned := map[string]bool{}
	warn := func(res *Result, server string, tls *probes.TLSFacts) {
		if tls != nil && !tls.Expiring.IsZero() && !isWarned[server] {
			isWarned[server] = true
			res.addWarning(probes.ExpiryWarning(server, tls.Expiring, tls.IsIssuerExpiring))
		}
	}

	for i, r := range c.opt.Routes {
		m := c.mailboxes[r.Mailbox]
		warn(&results[i], cmp.Or(r.Submit.Domain, r.Submit.Address), &results[i].TLS)
		warn(&results[i], m.address, m.tls.Load())
	}
}

// warnOfJunkFolders adds a warning for each mailbox in which no junk folder was found, at the first route that uses it.
func (c *run) warnOfJunkFolders(results []Result) {
	for i, r := range c.opt.Routes {
		if c.mailboxes[r.Mailbox].lacksJunk.Swap(false) {
			results[i].addWarning("no junk folder was found in the mailbox " + r.Mailbox + ", so a test message that is " +
				"filed as spam would look lost, and could raise an alert. If it has one, add `junk: NAME` to that account")
		}
	}
}

func (r *Result) addWarning(clause string) {
	r.Warning = strings.TrimPrefix(r.Warning+". Also, "+clause, ". Also, ")
}

func (c *run) newReader(mc reader.Config, h reader.Handler) reader.Reader {
	if mc.Protocol != probes.Receiver {
		mc.Logins = &c.logins
		return agent.NewReader(mc, h)
	}
	if c.opt.Daemon != nil {
		return c.opt.Daemon.NewReader(mc, h)
	}

	mc.Keys = append(mc.Keys, c.hostKey) // for its recipient
	return agent.NewReader(mc, h)
}

// tagKey returns the key for a route's tags.
func (c *run) tagKey(r agent.Route) probes.Key {
	if c.mailboxes[r.Mailbox].isReceiver {
		return c.hostKey.ForChecks()
	}
	return c.key
}

func (c *run) newHandler(name string, m *mailbox) reader.Handler {
	return reader.Handler{
		Seen: func(mails []reader.Sighting) []bool {
			own := make([]bool, len(mails))
			for i, s := range mails {
				own[i] = c.dispatchSighting(s)
			}
			return own
		},
		AttachmentDeadline: func(id probes.ID) time.Time {
			if fl, isSent := c.awaited.Load(id); isSent {
				return fl.(*inFlight).attachmentDeadline
			}
			return time.Time{}
		},
		LacksJunk: func() { m.lacksJunk.Store(true) },
		LoggedIn:  func(tls probes.TLSFacts) { m.tls.Store(&tls) },
		Scanned: func(_, unread time.Time) {
			m.unread.Store(&unread)
			m.recordScan(nil)
		},
		Failed: func(err *probes.Error) {
			if !m.recordScan(err) {
				c.reportStep(Step{name, probes.StageRetrieve, 0, fmt.Errorf("%w (trying again)", err)})
			}
		},
		FolderFailed: func(folder string, err *probes.Error) {
			c.reportStep(Step{name, probes.StageRetrieve, 0, fmt.Errorf("folder %s: %w (going on without it)", folder, err)})
		},
	}
}

// dispatchSighting passes a canary or bounce of this check to its route, and reports whether the mail
// was one.
func (c *run) dispatchSighting(s reader.Sighting) (own bool) {
	if s.Unverified != nil {
		c.noteUnverifiedBounce(s)
	}

	tags := s.Tags
	if s.DSN != nil && s.DSN.Failed() {
		tags = s.DSN.Tags
	}

	for _, t := range tags {
		id, isVerified := c.key.Verify(t)
		if !isVerified {
			id, isVerified = c.hostKey.ForChecks().Verify(t)
		}
		stored, isSent := c.awaited.Load(id) // other checks on this host share the second key
		if !isVerified || !isSent {
			continue
		}

		switch fl := stored.(*inFlight); {
		case s.LacksAttachment():
			fl.isIncomplete.Store(true)
		case !s.Sent:
			select {
			case fl.seen <- s:
			default: // a second copy
			}
		}
		return true
	}
	return false
}

func (c *run) reportStep(s Step) {
	if c.opt.Progress == nil {
		return
	}
	c.progress.Lock()
	defer c.progress.Unlock()
	c.opt.Progress(s)
}

// checkRoute reads the route's mailbox first, so that a wrong password fails before any mail is sent.
func (c *run) checkRoute(ctx context.Context, r agent.Route) Result {
	res := Result{Route: r.Name, Service: r.Service, Outcome: probes.Unknown}
	began := time.Now()
	if err := c.waitForMailbox(ctx, r.Mailbox); err != nil {
		res.fail(err)
		c.reportStep(Step{r.Name, probes.StageRetrieve, time.Since(began), err})
		return res
	}
	c.reportStep(Step{r.Name, probes.StageRetrieve, time.Since(began), nil})

	release := c.awaitSlot(r.Submit.From)
	defer release()

	canary := r.NewCanary(time.Now())
	message := r.NewMessage(c.tagKey(r), canary, c.opt.Cluster, c.opt.Region)
	if err := message.Validate(); err != nil {
		res.fail(probes.AsError(probes.StageEnvelope, err))
		return res
	}

	fl := &inFlight{seen: make(chan reader.Sighting, 1), sent: canary.Sent, recipient: message.To}
	if canary.IsContent {
		fl.attachmentDeadline = canary.Sent.Add(c.opt.Deadline)
	}
	c.awaited.Store(canary.ID, fl)

	send, done := r.NewSender()
	defer done()
	progress := func(t probes.Timing) { c.reportStep(Step{r.Name, t.Stage, t.Duration, nil}) }
	sub, err := send(ctx, r.WithEnvelope(c.tagKey(r), message), progress)
	release()

	res.Timings = sub.Timings
	res.QueueID = sub.QueueID
	res.TLS = sub.TLS
	res.Reply = sub.Reply.String()
	res.Egress = sub.Egress
	res.Server = sub.Server

	if e := probes.AsError(probes.StageNone, err); e != nil {
		if e.Stage != probes.StageNone {
			e = withServer(server(r.Submit, sub), e)
		}
		res.fail(e)
		c.reportStep(Step{r.Name, e.Stage, 0, e})
		if e.Outcome != probes.Ambiguous {
			return res
		}
	}

	c.waitForCanary(ctx, r, message, sub, fl, &res)
	return res
}

// awaitSlot blocks until a sender may submit one more canary: an account may have hundreds of routes.
// release may be called more than once.
func (c *run) awaitSlot(sender string) (release func()) {
	stored, _ := c.slots.LoadOrStore(sender, make(chan struct{}, roster.SubmitsAtOnce))
	slots := stored.(chan struct{})
	slots <- struct{}{}
	return sync.OnceFunc(func() { <-slots })
}

// server names the server that a submission was for.
func server(cfg smtp.Config, sub smtp.Result) string {
	switch {
	case cfg.Domain == "":
		return cfg.Address
	case sub.Server == "":
		return cfg.Domain
	}
	return cfg.Domain + " (" + sub.Server + ")"
}

// patience is how long a failing mailbox is retried. A brief failure passes within seconds, while a
// wrong port or name never does.
const patience = 20 * time.Second

// waitForMailbox waits until the mailbox was read once.
func (c *run) waitForMailbox(ctx context.Context, name string) *probes.Error {
	m := c.mailboxes[name]
	for i, wait := range []time.Duration{min(patience, c.opt.Deadline), c.opt.Deadline - patience} {
		select {
		case <-m.ready:
			return m.err.Load()
		case <-ctx.Done():
			return probes.AsError(probes.StageRetrieve, context.Cause(ctx))
		case <-time.After(wait):
			if err := m.err.Load(); err != nil {
				return err
			}
			if i == 0 && m.usesSTARTTLS {
				const silent = "no answer yet: if the port expects TLS first, its TLS mode must be implicit (still waiting)"
				c.reportStep(Step{name, probes.StageRetrieve, 0, errors.New(silent)})
			}
		}
	}

	return withServer(m.where, &probes.Error{
		Stage:     probes.StageRetrieve,
		Outcome:   probes.Failed,
		Temporary: true,
		Err:       fmt.Errorf("could not be read within %v", c.opt.Deadline),
		Hint:      "its server neither accepted nor refused the login: check address and tls; use --deadline to wait longer",
	})
}

// waitForCanary waits for the canary's arrival.
func (c *run) waitForCanary(
	ctx context.Context, r agent.Route, message message.Message, sub smtp.Result, fl *inFlight, res *Result,
) {
	c.mailboxes[r.Mailbox].Expect(c.opt.Deadline)
	select {
	case s := <-fl.seen:
		if s.DSN != nil {
			e := bounceError(s.DSN)
			res.fail(e)
			c.reportStep(Step{r.Name, probes.StageTransit, s.At.Sub(message.Canary.Sent), e})
			return
		}
		c.recordArrival(res, r, message, sub.Accepted, s)

	case <-time.After(c.opt.Deadline):
		if err := c.mailboxes[r.Mailbox].unreadError(message.Canary.Sent); err != nil { // the canary may be there
			res.fail(err)
			c.reportStep(Step{r.Name, probes.StageRetrieve, c.opt.Deadline, err})
			return
		}
		if fl.isIncomplete.Load() {
			c.recordMissingAttachment(res, r)
			return
		}
		if res.Outcome == probes.Ambiguous { // only accepted mail can be lost
			res.Outcome = probes.UndeliveredOutcome(sub.Reply)
			res.Error += fmt.Sprintf("; the mail is not in mailbox %s after %v", r.Mailbox, c.opt.Deadline)
			return
		}

		res.fail(&probes.Error{
			Stage:   probes.StageTransit,
			Outcome: probes.Lost,
			Err:     fmt.Errorf("accepted, but it has not arrived in mailbox %s after %v", r.Mailbox, c.opt.Deadline),
			Hint: "a server on the way may hold it: use --deadline to wait longer. Otherwise, is " + message.To +
				" really delivered to that mailbox? Look for a rule that moves the mail, and check the quarantine" + hintOfRelay(r),
		})
		c.addClues(res, r, fl)
		c.reportStep(Step{r.Name, probes.StageTransit, c.opt.Deadline, errors.New("not arrived")})

	case <-ctx.Done():
		res.fail(&probes.Error{Stage: probes.StageTransit, Outcome: probes.Unknown, Err: context.Cause(ctx)})
	}
}

// recordMissingAttachment completes the result of a content canary of which only the text has arrived.
func (c *run) recordMissingAttachment(res *Result, r agent.Route) {
	e := &probes.Error{
		Stage:   probes.StageTransit,
		Outcome: probes.Lost,
		Err: fmt.Errorf("the message is in mailbox %s, but its attachment is missing after %v",
			r.Mailbox, c.opt.Deadline),
		Hint: "a sandbox may still be scanning the PDF: use --deadline to wait longer. " +
			"Otherwise a filter has removed it: look at the attachment policies of the gateway and the mailbox provider",
	}
	res.fail(e)
	c.reportStep(Step{r.Name, probes.StageTransit, c.opt.Deadline, e})

	// No other process can delete this message, and Graph's reader does so only when it scans.
	c.mailboxes[r.Mailbox].Scan()
	time.Sleep(2 * time.Second)
}

// hintOfRelay returns a further sentence for a canary that a well-known relay has accepted, and else "".
func hintOfRelay(r agent.Route) string {
	host, _, _ := net.SplitHostPort(r.Submit.Address)
	if p, _ := providers.Find(host); p.IsRelay() {
		return ". " + providers.Title(p.Name) +
			" may also accept mail and drop it, if the account is paused or not approved yet, " +
			"or the recipient is on its suppression list: see its activity log"
	}
	return ""
}

// recordArrival completes the result of a canary that has arrived.
func (c *run) recordArrival(
	res *Result, r agent.Route, message message.Message, accepted time.Time, s reader.Sighting,
) {
	var transit time.Duration
	if !accepted.IsZero() {
		transit = max(0, s.At.Sub(accepted))
	}
	res.Timings = append(res.Timings, probes.Timing{Stage: probes.StageTransit, Duration: transit})
	res.Latency = s.At.Sub(message.Canary.Sent)

	res.Folder = s.Folder
	res.Hops = s.Fields().Hops()
	res.Altered = message.Altered(s.Fields(), s.Text)
	res.comparePath(c.opt.Paths)
	auth, _ := s.Fields().AuthResults(s.AuthservID)
	res.Auth = auth.String()

	res.Outcome = probes.Delivered
	res.OK = !s.Junk
	res.Stage = probes.StageNone
	res.Error = "" // of a refusal after DATA
	res.Hint = ""
	if s.Junk {
		res.Outcome = probes.Junked
		res.Error = "transit: delivered, but into the junk folder " + probes.Clean(s.Folder)
		res.Hint = "mark the mail as not junk, or add a filter for the sender; " +
			"see the guide for your provider in /usr/share/doc/mailquorum/providers"
		if message.Canary.IsContent {
			res.Hint = "find out which filter objects to the link or the attachment, since it may stop your users' mail too"
		}
	}
	c.reportStep(Step{r.Name, probes.StageTransit, transit, nil})

	for _, name := range r.Bounces {
		if m := c.mailboxes[name]; m != nil && res.OK {
			if err := m.err.Load(); err != nil {
				res.OK = false
				res.Error = "delivered, but the mailbox in which bounces arrive cannot be read: " + err.Error()
				res.Hint = err.Hint
			}
		}
	}
}

// bounceError describes a bounce.
func bounceError(d *message.DSN) *probes.Error {
	by := cmp.Or(d.Reporter, "a mail system") // a report in prose does not name it in a field
	e := &probes.Error{
		Stage: probes.StageTransit,
		Reply: d.Reply,
		Err:   fmt.Errorf("bounced by %s: %s", by, cmp.Or(d.Reply.String(), "no reason given")),
	}
	e.Outcome, e.Hint = probes.ClassifyBounce(d.Reply)

	e.Hint = cmp.Or(e.Hint, "the operator of "+cmp.Or(d.Remote, d.Reporter, "the recipient's server")+" can say why")
	mayBeUnknown := d.Reply.Text == "" || strings.HasPrefix(d.Status, "5.1.") // RFC 3463 section 3.2
	if e.Outcome == probes.Bounced && d.Recipient != "" && mayBeUnknown {
		e.Hint += "; does the recipient " + d.Recipient + " exist?"
	}
	return e
}

func (r *Result) fail(e *probes.Error) {
	r.Outcome = e.Outcome
	r.Stage = e.Stage
	r.Error = e.Error()
	r.Hint = e.Hint
	r.HasBadCertificate = errors.As(e, new(*tls.CertificateVerificationError))
	if e.Reply != (probes.Reply{}) {
		r.Reply = e.Reply.String()
	}
}
