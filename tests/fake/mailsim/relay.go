package mailsim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/emersion/go-smtp"
)

// Postfix's default waits.
const (
	connectTimeout = 30 * time.Second
	minBackoff     = 300 * time.Second
	maxBackoff     = 4000 * time.Second
)

// Relay makes a provider send mail on, to port 25 and without TLS. A reply of 5xx returns the mail to
// its sender. After any other failure it tries the next host, and then again after 300 to 4000 s, for ever.
type Relay struct {
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// LookupMX returns a domain's mail exchangers, best first. It returns false for an unknown domain.
	LookupMX func(domain string) (hosts []string, exists bool)

	SmartHost string   // a domain whose exchangers get all mail for other domains; "": the recipient's do
	Backend   string   // the host that has the mailboxes of its own domains, which makes it a gateway
	Clients   []string // IP addresses that may send to other domains without a login

	// Suppresses makes it drop all further mail to an address that has bounced, as sending services do.
	Suppresses bool
}

var errNoDomain = &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 4, 4}, Message: "domain name not found"}

func (r *Relay) hasDomain(domain string) bool {
	_, exists := r.LookupMX(domain)
	return exists
}

// nextHops returns the hosts to try for a recipient. It returns false for an unknown domain.
func (p *Provider) nextHops(address string) ([]string, bool) {
	r := p.cfg.Relay
	if p.isOwnAddress(address) {
		return []string{r.Backend}, true
	}

	domain := cmp.Or(r.SmartHost, domainOf(address))
	hosts, exists := r.LookupMX(domain)
	if len(hosts) == 0 {
		hosts = []string{domain} // RFC 5321 section 5.1
	}
	return hosts, exists
}

// relay hands a message to the next server, bounces it, or queues it again.
func (p *Provider) relay(e entry) {
	if p.isSuppressed(e.to.address) {
		return
	}

	hosts, exists := p.nextHops(e.to.address)
	if !exists {
		p.sendBounce(&e, "", errNoDomain)
		return
	}

	for _, host := range hosts {
		if p.isAvoided(host) {
			continue
		}

		err := p.sendTo(host, e)
		reply, isReply := errors.AsType[*smtp.SMTPError](err)
		switch {
		case err == nil:
			return
		case isReply && !reply.Temporary():
			p.Suppress(e.to.address)
			p.sendBounce(&e, host, reply)
			return
		case !isReply:
			p.avoid(host)
		}
	}

	e.to.mode = Normal // it has had its effect
	e.timer = nil
	e.backoff = min(max(2*e.backoff, minBackoff), maxBackoff)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue[&e] = struct{}{}
	p.scheduleLocked(&e, e.backoff)
}

// Suppress puts an address on the suppression list. That has an effect only with Relay.Suppresses.
func (p *Provider) Suppress(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.suppressed[strings.ToLower(address)] = p.cfg.Relay.Suppresses
}

func (p *Provider) isSuppressed(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.suppressed[strings.ToLower(address)]
}

// SetHostBackoff makes it stay away from a host for d after it has found it down, also with new mail, as Exim does.
// At first, d is 0.
func (p *Provider) SetHostBackoff(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hostBackoff = d
}

func (p *Provider) avoid(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.avoided[host] = time.Now().Add(p.hostBackoff)
}

func (p *Provider) isAvoided(host string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.avoided[host])
}

// sendTo sends a message to one host. It blocks until the host has answered, or the provider is closed.
func (p *Provider) sendTo(host string, e entry) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-p.done:
			cancel()
		case <-ctx.Done():
		}
	}()

	connecting, stop := context.WithTimeout(ctx, connectTimeout)
	defer stop()
	conn, err := p.cfg.Relay.Dial(connecting, "tcp", net.JoinHostPort(host, "25"))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })

	c := smtp.NewClient(conn)
	if err := c.Hello(p.cfg.Host); err != nil {
		return err
	}
	if err := c.Mail(e.sender, &smtp.MailOptions{EnvelopeID: e.envid}); err != nil {
		return err
	}
	if err := c.Rcpt(e.to.address, nil); err != nil {
		return err
	}

	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := bytes.NewReader(p.stampAttempt(e)).WriteTo(w); err != nil {
		return err
	}
	return w.Close()
}

// Flush retries all deferred mail at once.
func (p *Provider) Flush() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.avoided)
	for e := range p.queue {
		if e.backoff > 0 {
			p.scheduleLocked(e, 0)
		}
	}
}

// StampEachAttempt makes the provider add a Received header when it hands a message over, with the time of
// that attempt. Gmail does that, so its wait for the next server shows between two of its own headers.
func (p *Provider) StampEachAttempt() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stampsAttempts = true
}

// stampAttempt returns a queued message as the next server is to get it.
func (p *Provider) stampAttempt(e entry) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stampsAttempts {
		return e.raw
	}
	return fmt.Appendf(nil, "Received: by out7.%s with SMTP id %s; %s\r\n%s",
		p.cfg.Domain, e.id, time.Now().Format(time.RFC1123Z), e.raw)
}
