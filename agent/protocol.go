package agent

import (
	"context"

	"mailquorum/probes"
	"mailquorum/probes/graph"
	"mailquorum/probes/imap"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
)

// NewReader returns a reader for the mailbox's protocol.
func NewReader(c reader.Config, h reader.Handler) reader.Reader {
	if c.Protocol == probes.Graph {
		return graph.NewMailbox(c, h)
	}
	return imap.New(c, h)
}

// SendFunc submits a message as smtp.Send does. It is safe for concurrent use.
type SendFunc func(ctx context.Context, m smtp.Message, progress func(probes.Timing)) (smtp.Result, error)

// NewSender returns a function that submits by the route's protocol.
// Call done after the last message.
func (r Route) NewSender() (send SendFunc, done func()) {
	switch {
	case r.Protocol == probes.Graph:
		return graph.NewSender(r.Submit).Send, func() {}
	case r.Reuse:
		s := smtp.NewSender(r.Submit, smtp.Keep{})
		return s.Send, func() { s.Close() }
	}
	return func(ctx context.Context, m smtp.Message, progress func(probes.Timing)) (smtp.Result, error) {
		return smtp.Send(ctx, r.Submit, m, progress)
	}, func() {}
}
