package imap

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
	"github.com/emersion/go-sasl"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/oauth"
	"mailquorum/probes/transcript"
)

// connection logs in, runs commands within their limits, and classifies their errors.
type connection struct {
	m       *Mailbox
	wire    *wire
	tap     *transcript.Tap // records the dialogue, knows the secrets
	client  *imapclient.Client
	caps    imap.CapSet
	opening *folder // set during SELECT
}

// runCommand runs a library call within the budget and the watchdog. An error is a *failure.
func (c *connection) runCommand(op string, budget guard.Budget, command func() error) error {
	c.wire.guard.SetLimits(budget, time.Now().Add(c.m.cfg.Watchdog))
	err := command()
	c.allowSilence(2 * maxIdle)
	if err != nil {
		return c.classify(op, err)
	}
	if c.wire.endsWith(" [THROTTLED]\r\n") { // Gmail adds it to the text of each OK
		c.m.throttled = time.Now()
	}
	return nil
}

// allowSilence sets the guard's limits for a time d in which no command runs.
func (c *connection) allowSilence(d time.Duration) {
	c.wire.guard.SetLimits(guard.IMAPIdle, time.Now().Add(d))
}

func (c *connection) sendNoop() error {
	return c.runCommand("noop", guard.IMAPReply, func() error { return c.client.Noop().Wait() })
}

func (c *connection) fetchCapabilities() error {
	return c.runCommand("capability", guard.IMAPReply, func() error {
		c.caps = c.client.Caps()
		if c.caps == nil {
			return errors.New("the server names no capabilities")
		}
		return nil
	})
}

// sendID identifies the client (RFC 2971). 163.com refuses SELECT without it.
func (c *connection) sendID() error {
	if !c.caps.Has(imap.CapID) {
		return nil
	}

	err := c.runCommand("id", guard.IMAPReply, func() error {
		_, err := c.client.ID(&imap.IDData{Name: "mailquorum", Version: "1"}).Wait()
		return err
	})
	if isRefused(err) {
		return nil
	}
	return err
}

// greetAndLogIn reads the greeting, and logs in.
func (c *connection) greetAndLogIn(ctx context.Context) error {
	if err := c.runCommand(opGreeting, guard.IMAPReply, c.client.WaitGreeting); err != nil {
		return err
	}
	if c.client.State() != imap.ConnStateNotAuthenticated {
		return unknownFailure(opGreeting, errors.New("the server sent PREAUTH"),
			"a server that skips the login is not supported")
	}

	if err := c.fetchCapabilities(); err != nil {
		return err
	}
	return c.login(ctx)
}

// login logs in with a token or the password. It retries once with a new token, because a
// token can be revoked before it expires.
func (c *connection) login(ctx context.Context) error {
	mech, err := c.chooseMechanism()
	if err != nil {
		return err
	}
	if c.m.cfg.Tokens == nil {
		return c.loginByPassword(mech)
	}

	for attempt := 1; ; attempt++ {
		tok, err := c.accessToken(ctx)
		if err != nil {
			return err
		}

		err = c.loginByToken(mech, tok)
		if err == nil || asFailure(err).probe.Outcome != probes.AuthFailed {
			return err
		}
		if !c.m.cfg.Tokens.Reject(tok) || attempt > 1 {
			return err
		}
	}
}

// chooseMechanism returns the best allowed mechanism that the server offers.
func (c *connection) chooseMechanism() (string, error) {
	choice, _ := probes.LoginMechanisms(c.m.cfg.Mechanism, c.m.cfg.Tokens != nil) // validated
	for _, name := range choice {
		offered := c.caps.Has(imap.AuthCap(strings.ToUpper(name)))
		if name == probes.MechanismLogin {
			offered = !c.caps.Has(imap.CapLoginDisabled)
		}
		if offered {
			return name, nil
		}
	}
	return "", unknownFailure(opLogin, errors.New("the server offers no usable login mechanism"),
		"check mechanism: the server may require TLS, or a token instead of a password")
}

func (c *connection) loginByPassword(mech string) error {
	cfg := c.m.cfg
	pw := cfg.Password.RevealValue()
	c.tap.AddSecrets(pw, "\x00"+cfg.Username+"\x00"+pw)
	return c.loginUnrecorded(func() error {
		if mech == probes.MechanismPlain {
			return c.client.Authenticate(sasl.NewPlainClient("", cfg.Username, pw))
		}
		return c.client.Login(cfg.Username, pw).Wait()
	})
}

func (c *connection) accessToken(ctx context.Context) (secret.Secret, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.m.cfg.Watchdog, errTimeout{c.m.cfg.Watchdog})
	defer cancel()
	tok, err := c.m.cfg.Tokens.Token(ctx)
	if err != nil {
		return tok, &failure{probe: oauth.ClassifyError(probes.StageRetrieve, wrapError("token", err))}
	}
	return tok, nil
}

func (c *connection) loginByToken(mech string, tok secret.Secret) error {
	m := oauth.NewMechanism(mech, c.m.cfg.Username, c.m.cfg.Address, tok)
	_, initial, _ := m.Start()
	c.tap.AddSecrets(tok.RevealValue(), string(initial))

	err := c.loginUnrecorded(func() error { return c.client.Authenticate(m) })
	if err != nil && m.Reason != nil {
		// The challenge is the refusal, however the exchange ended.
		f := newFailure(probes.AuthFailed, opLogin, errors.New("token refused: "+c.tap.Redact(string(m.Reason))),
			"the server refuses the token: check its scopes, and that IMAP is allowed for the account")
		f.refused = true
		return f
	}
	return err
}

// loginUnrecorded runs a login command and keeps our side of it out of the transcript.
func (c *connection) loginUnrecorded(command func() error) error {
	c.tap.Note("logging in as %s", c.m.cfg.Username)
	c.tap.SetClientPaused(true)
	defer c.tap.SetClientPaused(false)
	return c.runCommand(opLogin, guard.IMAPReply, command)
}
