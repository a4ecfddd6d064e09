// Package mail writes notifications as plain mail. Coordinators hold no mailbox credentials, so
// the agent of the same node submits it.
package mail

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

// Letter is a mail that has no sender yet.
type Letter struct {
	To       string
	Audience *notify.Audience // of its readers; nil: the operator

	// Compose returns the message for a sender, which has only what that sender's owner may read. Loss says how much it
	// then lacks.
	Compose func(from string) []byte
	Loss    func(from string) notify.Loss

	IsAlert        bool // it should wake somebody
	OpensAlert     bool // it is the first to do so, and no copy
	EndsAlert      bool // it resolves one that did
	MayHaveArrived bool // by an earlier attempt
}

// SubmitFunc chooses the sender of a mail, and submits it. It blocks until a server has accepted that or ctx ends. An
// error other than a *probes.Error means that nothing was sent.
type SubmitFunc func(context.Context, Letter) error

// Config is a mail address.
type Config struct {
	Name   string
	To     string     // see probes.ValidAddress
	Submit SubmitFunc // nil on a node without an agent, which leaves the mail to other nodes

	// Limit returns the only services of which a mail between two addresses may tell, or false if it may tell of all.
	// Without it, all mail may.
	Limit func(from, to string) (services []string, isLimited bool)
}

// Destination is a notify.Destination. A mailbox does not deduplicate: if the server's answer is
// lost, people may get the mail twice.
type Destination struct{ cfg Config }

// New returns a destination, or an error if the address is invalid.
func New(cfg Config) (*Destination, error) {
	if !probes.ValidAddress(cfg.To) {
		return nil, fmt.Errorf("mail: %q is not a plain address", probes.Clean(cfg.To))
	}
	return &Destination{cfg}, nil
}

// Name returns the configured name.
func (d *Destination) Name() string { return d.cfg.Name }

// IsInbox implements notify.Inbox.
func (d *Destination) IsInbox() bool { return true }

// Send submits the event as a mail.
func (d *Destination) Send(ctx context.Context, e notify.Event) error {
	if d.cfg.Submit == nil {
		err := errors.New("only a host that is an agent too can send mail")
		return &notify.Error{Permanent: true, Rejected: true, Err: err}
	}

	isWaking := func(v notify.Event) bool { return api.Level(v.Class).Wakes() }
	wakes := isWaking(e)
	err := d.cfg.Submit(ctx, Letter{
		To:             d.cfg.To,
		Compose:        func(from string) []byte { return compose(time.Now(), from, d.cfg.To, e, d.findCarrier(from)) },
		Loss:           func(from string) notify.Loss { return e.LossBy(d.findCarrier(from)) },
		Audience:       e.Audience,
		IsAlert:        wakes && e.Action == store.Trigger,
		OpensAlert:     wakes && e.Action == store.Trigger && !e.IsCopy && !slices.ContainsFunc(e.Earlier, isWaking),
		EndsAlert:      wakes && e.Action == store.Resolve,
		MayHaveArrived: e.MayHaveArrived,
	})
	if err == nil {
		return nil
	}

	failure, isTried := errors.AsType[*probes.Error](err)
	return &notify.Error{
		Permanent: isTried && !failure.Temporary,
		Rejected:  !isTried || failure.Outcome != probes.Ambiguous,
		Err:       err,
	}
}

// findCarrier returns the audience of those who can read the mail at its sender.
func (d *Destination) findCarrier(from string) *notify.Audience {
	if d.cfg.Limit != nil {
		if services, isLimited := d.cfg.Limit(from, d.cfg.To); isLimited {
			return notify.NewAudience(services)
		}
	}
	return nil
}

// compose returns the message (RFC 5322). The mails of one alert form a thread. They are not marked
// as automatic (RFC 3834), because Jira Service Management rejects such mail, and Zendesk suspends it.
func compose(now time.Time, from, to string, e notify.Event, carrier *notify.Audience) []byte {
	_, domain, _ := strings.Cut(from, "@")
	thread := sha256.Sum256([]byte(e.Alert.Key()))
	message := sha256.Sum256(fmt.Append(nil, e.Alert.Key(), e.Action, e.Revision, to, firstRevision(e)))
	e = e.ForCarrier(carrier)

	var b bytes.Buffer
	for _, field := range [][2]string{
		{"Date", now.UTC().Format(time.RFC1123Z)},
		{"From", "mailquorum <" + from + ">"},
		{"To", "<" + to + ">"},
		{"Subject", mime.QEncoding.Encode("utf-8", subject(e))},
		{"Message-ID", fmt.Sprintf("<%.16x@%s>", message, domain)},
		{"References", fmt.Sprintf("<%.16x@mailquorum.invalid>", thread)},
		{"MIME-Version", "1.0"},
		{"Content-Type", "text/plain; charset=utf-8"},
		{"Content-Transfer-Encoding", "quoted-printable"},
	} {
		fmt.Fprintf(&b, "%s: %s\r\n", field[0], field[1])
	}
	b.WriteString("\r\n")

	w := quotedprintable.NewWriter(&b)
	_, _ = io.WriteString(w, body(e)) // a buffer does not fail
	_ = w.Close()
	return b.Bytes()
}

// firstRevision tells apart the resolves of an audience's alert, which can open more than once under one key.
func firstRevision(e notify.Event) string {
	if e.Audience == nil || e.Action != store.Resolve || len(e.Earlier) == 0 {
		return ""
	}
	return e.Earlier[0].Revision
}

// subject returns the status and the summary. Its 160 characters stay within the 998 bytes of a line in usual text.
func subject(e notify.Event) string {
	status := e.Status()
	if e.IsCopy {
		status = "repeated, " + status
	}
	return fmt.Sprintf("[mailquorum %s] %s: %.160s", e.Alert.Cluster, status, e.Summary)
}

func body(e notify.Event) string {
	paragraphs := append([]string{e.Summary}, e.Body...)
	if votes := e.Votes.Lines(); votes != nil {
		paragraphs = append(paragraphs, "What each region sees:\n"+strings.Join(votes, "\n"))
	}

	var lines []string
	for _, l := range e.Links {
		lines = append(lines, l.Text+": "+l.Href)
	}
	if runbook, ok := e.Details["runbook"].(string); ok &&
		!slices.ContainsFunc(e.Links, func(l notify.Link) bool { return l.Href == runbook }) {
		lines = append(lines, "More help: "+runbook)
	}
	lines = append(lines, "Alert: "+e.Alert.Key())

	return strings.Join(append(paragraphs, strings.Join(lines, "\n")), "\n\n") + "\n"
}
