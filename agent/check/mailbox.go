package check

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/agent"
	"mailquorum/probes"
	"mailquorum/probes/imap"
	"mailquorum/probes/reader"
)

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
		IsMissing: func(id probes.ID) bool {
			fl, isSent := c.awaited.Load(id)
			return isSent && fl.(*inFlight).mailbox == name && !fl.(*inFlight).wasSeen.Load()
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
		case s.DSN != nil && s.DSN.NamesOtherThan(fl.recipient):
			fl.otherBounce.Store(&s)
		case !s.Sent:
			fl.wasSeen.Store(true)
			select {
			case fl.seen <- s:
			default: // a second copy
			}
		}
		return true
	}
	return false
}
