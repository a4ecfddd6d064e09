package imap

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/outbound"
	"mailquorum/probes/reader"
)

const (
	defaultWatchdog = 30 * time.Second
	defaultPoll     = 250 * time.Millisecond
	maxIdle         = 5 * time.Minute
	defaultBackoff  = 30 * time.Second
)

// withDefaults validates c and fills in the defaults.
func withDefaults(c reader.Config) (reader.Config, error) {
	host, _, err := net.SplitHostPort(c.Address)
	if err != nil {
		return c, fmt.Errorf("mailbox %q: address: %w", c.Name, err)
	}
	switch c.TLS {
	case "":
		c.TLS = probes.Implicit
	case probes.Implicit, probes.STARTTLS, probes.Plain:
	default:
		return c, fmt.Errorf("mailbox %q: tls: expected implicit, starttls or plain, not %q", c.Name, c.TLS)
	}
	if _, err := probes.LoginMechanisms(c.Mechanism, c.Tokens != nil); err != nil {
		return c, fmt.Errorf("mailbox %q: %w", c.Name, err)
	}
	if strings.ContainsAny(c.Username, "\x00\r\n") || strings.ContainsAny(c.Password.RevealValue(), "\x00\r\n") {
		return c, fmt.Errorf("mailbox %q: username or password: holds a line end or a zero byte", c.Name)
	}

	c.TLSConfig = probes.NewTLSConfig(c.TLSConfig, host)
	c.Folder = cmp.Or(c.Folder, "INBOX")
	if c.Dial == nil {
		c.Dial = outbound.Dialer{}.Direct
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	c.Log = c.Log.With("mailbox", c.Name)

	orDefault(&c.Watchdog, defaultWatchdog)
	orDefault(&c.Poll, defaultPoll)
	orDefault(&c.OtherPoll, statusInterval)
	c.OtherPoll = min(c.OtherPoll, statusInterval)
	orDefault(&c.Idle, maxIdle)
	orDefault(&c.Backoff, defaultBackoff)
	orDefault(&c.Refused, 10*c.Backoff)
	c.Idle = min(c.Idle, maxIdle)
	return c, nil
}

func orDefault(d *time.Duration, def time.Duration) {
	if *d <= 0 {
		*d = def
	}
}
