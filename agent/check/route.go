package check

import (
	"cmp"
	"context"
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
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
)

// inFlight is a canary that its route waits for.
type inFlight struct {
	seen               chan reader.Sighting // capacity 1
	attachmentDeadline time.Time            // zero unless it is a content canary
	isIncomplete       atomic.Bool          // it was seen without its attachment
	wasSeen            atomic.Bool          // complete, or as a bounce

	mailbox   string
	sent      time.Time
	recipient string
	bounce    atomic.Pointer[message.UnverifiedBounce] // the newest that names the recipient

	// otherBounce has the canary's tag, but names another recipient. It counts only if the canary stays away.
	otherBounce atomic.Pointer[reader.Sighting]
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

	fl := &inFlight{seen: make(chan reader.Sighting, 1), mailbox: r.Mailbox, sent: canary.Sent, recipient: message.To}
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

// tagKey returns the key for a route's tags.
func (c *run) tagKey(r agent.Route) probes.Key {
	if c.mailboxes[r.Mailbox].isReceiver {
		return c.hostKey.ForChecks()
	}
	return c.key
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

// waitForCanary waits for the canary's arrival.
func (c *run) waitForCanary(
	ctx context.Context, r agent.Route, message message.Message, sub smtp.Result, fl *inFlight, res *Result,
) {
	c.mailboxes[r.Mailbox].Expect(c.opt.Deadline)
	for _, wait := range []time.Duration{min(reader.Patience, c.opt.Deadline/3), c.opt.Deadline * 3 / 4} {
		defer time.AfterFunc(wait, c.mailboxes[r.Mailbox].Scan).Stop() // it may be in another folder
	}

	select {
	case s := <-fl.seen:
		if s.DSN != nil {
			c.recordBounce(res, r, message, s)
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
		if s := fl.otherBounce.Load(); s != nil { // the address is an alias
			c.recordBounce(res, r, message, *s)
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

// recordBounce completes the result of a canary that has bounced.
func (c *run) recordBounce(res *Result, r agent.Route, message message.Message, s reader.Sighting) {
	e := bounceError(s.DSN)
	if r.Variant.IsContent && probes.IsUnknownRecipient(e.Reply) {
		e.Hint = "if the server lacks plus addresses, give the test mailbox an alias, " +
			"and set it as the domain's `content: {recipient: ADDRESS}`. Otherwise check that " + message.To + " exists"
	}
	res.fail(e)
	c.reportStep(Step{r.Name, probes.StageTransit, s.At.Sub(message.Canary.Sent), e})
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
	res.OK = !s.Junk && !s.IsMisfiled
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
	if s.IsMisfiled {
		res.Error = "transit: delivered, but into the folder " + probes.Clean(s.Folder)
		res.Hint = "find the rule or filter that puts it there. If it belongs there, " +
			"list that folder after the inbox in `folders` of the account " + r.Mailbox + ", or set it as its `junk`"
	}
	if isOutbound(c.opt.Paths, r.Name) && s.Fields().IsFromOtherDomain(message.From, message.To) {
		res.OK = false
		res.Error = "transit: delivered, but with a sender in another domain than " + message.From +
			", so the mail of that domain is not tested"
		res.Hint = "let the account send from that alias: at Microsoft 365, run " +
			"`Set-OrganizationConfig -SendFromAliasEnabled $true`, and at Google, add it under \"Send mail as\". " +
			"Or give the domain a test mailbox of its own"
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
	refuser, isRemote := probes.RefusingHost(d.Reporter, d.Remote)
	if isRemote && refuser == "" {
		by = "the server after " + by
	}

	e := &probes.Error{
		Stage: probes.StageTransit,
		Reply: d.Reply,
		Err:   fmt.Errorf("bounced by %s: %s", by, cmp.Or(d.Reply.String(), "no reason given")),
	}
	e.Outcome, e.Hint = probes.ClassifyBounce(d.Reply)

	e.Hint = cmp.Or(e.Hint, "the operator of "+cmp.Or(d.Remote, "the refusing server")+" can say why")
	mayBeUnknown := d.Reply.Text == "" || strings.HasPrefix(d.Status, "5.1.") // RFC 3463 section 3.2
	if e.Outcome == probes.Bounced && d.Recipient != "" && mayBeUnknown {
		e.Hint += "; does the recipient " + d.Recipient + " exist?"
	}
	return e
}
