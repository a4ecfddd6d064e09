// Package check sends one canary per route and reports the results, for a new user or for Nagios. It
// needs neither journal nor mesh. Its tags have their own key, so an agent that reads the same mailbox
// ignores them.
package check

import (
	"cmp"
	"context"
	"crypto/rand"
	"sync"
	"time"

	"mailquorum/agent"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/probes/receiver"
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

// Run checks all routes at once. It blocks until each canary was seen, failed or
// missed its deadline.
func Run(ctx context.Context, opt Options) []Result {
	c := &run{opt: opt, key: probes.NewKey([]byte(rand.Text())), mailboxes: map[string]*mailbox{}}
	c.hostKey = *cmp.Or(opt.HostKey, &c.key)
	readCtx, stop := context.WithCancel(ctx)
	defer stop()

	var readers sync.WaitGroup
	senders := agent.SenderAddresses(opt.Routes)
	for _, mc := range opt.Mailboxes {
		mc.Senders = senders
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

func (c *run) reportStep(s Step) {
	if c.opt.Progress == nil {
		return
	}
	c.progress.Lock()
	defer c.progress.Unlock()
	c.opt.Progress(s)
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
				"filed as spam is found only once it is overdue. If it has one, add `junk: NAME` to that account")
		}
	}
}
