package receiver

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/emersion/go-smtp"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
)

// maxHeaderSize limits reader.Sighting.Header, in bytes.
const maxHeaderSize = 64 << 10

// The replies, with the codes of RFC 3463.
var (
	errRecipient = &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "No such recipient"}
	errNoCanary  = &smtp.SMTPError{
		Code:         550,
		EnhancedCode: smtp.EnhancedCode{5, 7, 1},
		Message:      "This host receives only its own test messages",
	}
	errTryLater = &smtp.SMTPError{Code: 451, EnhancedCode: smtp.EnhancedCode{4, 3, 0}, Message: "Try again later"}
)

// session implements smtp.Session. It does not implement smtp.AuthSession, so nobody can log in. Its fields
// never change, because go-smtp calls Data on another goroutine for BDAT.
type session struct {
	ctx      context.Context
	receiver *Receiver
	conn     *conn
	hello    string
	protocol string // RFC 3848
}

// newSession begins a session after EHLO, and another after STARTTLS and the second EHLO.
func (r *Receiver) newSession(ctx context.Context, c *smtp.Conn) *session {
	s := &session{ctx: ctx, receiver: r, hello: "unknown", protocol: "ESMTP"}
	if probes.ValidHello(c.Hostname()) {
		s.hello = c.Hostname()
	}

	plain := c.Conn()
	if encrypted, ok := plain.(*tls.Conn); ok {
		s.protocol = "ESMTPS"
		plain = encrypted.NetConn()
	}
	s.conn = plain.(*conn)
	s.conn.setHandshake(HandshakeFailure{})
	return s
}

// Mail accepts any sender, since gateways rewrite it.
func (*session) Mail(string, *smtp.MailOptions) error { return nil }

func (*session) Reset() {}

func (*session) Logout() error { return nil }

// Rcpt accepts only this host's recipient.
func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	if !s.receiver.isRecipient(to) {
		s.conn.recordWrongRecipient()
		return errRecipient
	}
	s.conn.recordRecipient()
	return nil
}

// isRecipient reports whether an address is the mailbox of one of our keys at our name, in upper or lower
// case. A plus sign and any text may follow the mailbox.
func (r *Receiver) isRecipient(address string) bool {
	local, isHere := strings.CutSuffix(strings.TrimSuffix(strings.ToLower(address), "."), "@"+strings.ToLower(r.cfg.Host))
	local, _, _ = strings.Cut(local, "+")
	return isHere && slices.ContainsFunc(r.cfg.Keys, func(k probes.Key) bool {
		return subtle.ConstantTimeCompare([]byte(local), []byte(k.Mailbox())) == 1
	})
}

// Data accepts a message if the handler says that it is ours.
func (s *session) Data(data io.Reader) error {
	mail, err := readMail(io.MultiReader(strings.NewReader(s.receivedField()), data))
	switch {
	case errors.Is(err, smtp.ErrDataTooLarge), errors.Is(err, smtp.ErrTooLongLine):
		s.receiver.reportTrouble(fmt.Errorf("a message from %s was refused, because it or one of its lines is too long",
			s.conn.address))
		return smtp.ErrDataTooLarge
	case errors.Is(err, smtp.ErrDataReset):
		// The client has given up between two BDAT, and nobody waits for this goroutine. If it returned, go-smtp
		// v0.26.0 would take the result for that of the next message, and could block for ever.
		runtime.Goexit()
	case err != nil:
		return errTryLater
	}

	d := delivery{mail, make(chan error, 1)}
	select {
	case s.receiver.deliveries <- d:
	case <-s.ctx.Done():
		return errTryLater
	}

	if err := <-d.reply; err != nil {
		return err
	}
	s.conn.recordDelivery()
	return nil
}

// receivedField returns our trace field (RFC 5321 section 4.4). It leaves out the recipient, which is secret.
func (s *session) receivedField() string {
	literal := s.conn.address.String()
	if s.conn.address.Is6() {
		literal = "IPv6:" + literal
	}
	return fmt.Sprintf("Received: from %s ([%s])\r\n\tby %s (mailquorum) with %s;\r\n\t%s\r\n",
		s.hello, literal, s.receiver.cfg.Host, s.protocol, time.Now().UTC().Format(time.RFC1123Z))
}

// readMail reads a message to its end, and keeps only its start.
func readMail(r io.Reader) (reader.Sighting, error) {
	text, err := io.ReadAll(io.LimitReader(r, message.MaxTextSize))
	if err != nil {
		return reader.Sighting{}, err
	}
	rest, err := io.Copy(io.Discard, r)

	_, body := message.CutHeader(text)
	header := slices.Clone(text[:min(len(text)-len(body), maxHeaderSize)])
	return reader.Sighting{Size: int64(len(text)) + rest, Header: header, Text: text}, err
}
