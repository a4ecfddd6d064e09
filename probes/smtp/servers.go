package smtp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/outbound"
)

// Resolver is the part of net.Resolver that a submission uses. Both methods
// return when ctx ends.
type Resolver interface {
	LookupHost(ctx context.Context, host string) (addresses []string, err error)
	LookupMX(ctx context.Context, name string) ([]*net.MX, error)
}

const (
	maxExchangers = 5               // MX hosts tried for one message
	maxTargets    = 10              // addresses tried for one message
	minServerTime = 2 * time.Second // each server gets at least this long to greet
	mxPort        = "25"

	// fallbackDelay is the head start of one address family, as in net.Dialer (RFC 8305 section 5).
	fallbackDelay = 300 * time.Millisecond
)

var errNullMX = errors.New("the domain takes no mail (null MX, RFC 7505)")

// target is one server to try.
type target struct {
	name    string // expected in its certificate
	address string // host:port to dial
}

func (t target) family() Family {
	host, _, _ := net.SplitHostPort(t.address)
	return FamilyOf(host)
}

// submit looks up the servers and offers them the message. The time-out applies to each of the two.
func (s *session) submit(ctx context.Context, message Message) (Result, error) {
	timedOut := probes.NewTimeout("no answer from the DNS", s.cfg.timeout())
	resolving, stop := context.WithTimeoutCause(ctx, s.cfg.timeout(), timedOut)
	defer stop()
	targets, err := s.resolve(resolving)
	if err != nil {
		return asResult(s.buildResult(resolving, probes.NameSlowStep(err, s.cfg.timeout())))
	}

	s.targets = targets
	return s.offer(ctx, message)
}

// offer offers the message to s.targets, within the time-out.
func (s *session) offer(ctx context.Context, message Message) (Result, error) {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	s.redactTags(message) // an earlier attempt may have shown them to the server
	return asResult(s.tryServers(ctx, s.targets, message))
}

// resolve returns the servers to try, in order.
func (s *session) resolve(ctx context.Context) ([]target, error) {
	s.stage = probes.StageResolve
	began := time.Now()
	resolver := s.cfg.Resolver
	needsResolver := s.cfg.Dial == nil || s.cfg.Domain != "" // Dial resolves hosts, but not exchangers
	if resolver == nil && needsResolver {
		resolver = net.DefaultResolver
	}

	var targets []target
	var err error
	host, port, _ := net.SplitHostPort(s.cfg.Address)
	switch {
	case s.cfg.Domain != "":
		targets, err = lookupExchangers(ctx, resolver, s.cfg.Domain)
	case resolver == nil || net.ParseIP(host) != nil:
		return []target{{host, s.cfg.Address}}, nil
	default:
		targets, err = lookupAddresses(ctx, resolver, host, port)
	}
	if err != nil {
		return nil, err
	}

	s.recordTiming(probes.StageResolve, time.Since(began))
	return targets, nil
}

// lookupExchangers returns the addresses of the domain's mail exchangers by preference, or the
// domain's own if it has none (RFC 5321 section 5.1). net.Resolver shuffles equal preferences.
func lookupExchangers(ctx context.Context, resolver Resolver, domain string) ([]target, error) {
	records, err := resolver.LookupMX(ctx, domain)
	if len(records) == 0 {
		dns, isDNS := errors.AsType[*net.DNSError](err)
		isNotFound := isDNS && dns.IsNotFound
		if err == nil || isNotFound {
			return lookupAddresses(ctx, resolver, domain, mxPort)
		}
		return nil, err
	}

	records = slices.Clone(records)
	slices.SortStableFunc(records, func(a, b *net.MX) int { return int(a.Pref) - int(b.Pref) })

	records = records[:min(len(records), maxExchangers)]
	found := make([][]target, len(records))
	errs := make([]error, len(records))
	var lookups sync.WaitGroup
	for i, mx := range records {
		name := strings.TrimSuffix(mx.Host, ".")
		switch {
		case name == "" && len(records) == 1:
			return nil, errNullMX
		case !probes.ValidHost(name):
			errs[i] = &net.DNSError{Err: "the name of an MX server is not a host name", Name: probes.Clean(mx.Host)}
		default:
			lookups.Go(func() { found[i], errs[i] = lookupAddresses(ctx, resolver, name, mxPort) })
		}
	}
	lookups.Wait()

	targets := slices.Concat(found...)
	if len(targets) == 0 {
		return nil, errors.Join(errs...)
	}
	return targets[:min(len(targets), maxTargets)], nil
}

// lookupAddresses resolves one host. The address families take turns, so that maxTargets leaves some of each.
func lookupAddresses(ctx context.Context, resolver Resolver, host, port string) ([]target, error) {
	ips, err := resolver.LookupHost(ctx, host)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Err: "no addresses", Name: host, IsNotFound: true}
	}
	if err != nil {
		return nil, err
	}

	ips = alternateFamilies(slices.Clone(ips))
	var targets []target
	for _, ip := range ips[:min(len(ips), maxTargets)] {
		targets = append(targets, target{host, net.JoinHostPort(ip, port)})
	}
	return targets, nil
}

// alternateFamilies begins with the first address, and keeps the order within a family (RFC 8305 section 4).
// It overwrites ips.
func alternateFamilies(ips []string) (mixed []string) {
	for len(ips) > 0 {
		next := 0
		if len(mixed) > 0 {
			last := FamilyOf(mixed[len(mixed)-1])
			next = max(0, slices.IndexFunc(ips, func(ip string) bool { return FamilyOf(ip) != last }))
		}
		mixed = append(mixed, ips[next])
		ips = slices.Delete(ips, next, next+1)
	}
	return mixed
}

// tryServers offers the message to each server in turn (RFC 5321 section 5.1), until one accepts
// it or its failure is final. Time spent on earlier servers counts towards the stage connect.
//
// If all fail, it returns the first reply, or the last error if none replied. Throttling by a
// backup does not replace the failure of a preferred server, which is probably its cause.
func (s *session) tryServers(ctx context.Context, targets []target, message Message) (Result, *probes.Error) {
	s.connecting = time.Now()
	s.hasFallback = len(targets) > 1
	base := s.result
	base.Timings = slices.Clip(base.Timings) // each server appends to a copy

	var reported Result
	var failure *probes.Error
	var down string // the server of failure, if it was at fault
	for i, t := range targets {
		err := s.open(ctx, targets[i:])
		if err == nil && message.Content != nil { // LogIn has no message
			err = s.sendMessage(message)
		}
		res, e := s.buildResult(ctx, err)
		s.stopContextWatch()

		isBackup := down != "" && down != t.name
		if e == nil || !s.hasFallback || s.isFinalFailure(ctx, e) {
			if e != nil && isBackup && probes.IsGreylisted(e) {
				res.preferred = &serverFailure{reported, failure}
				e.Hint = down + ", which is preferred, failed (" + failure.Error() + "); " + e.Hint
			}
			return res, e
		}

		// An address family that this machine lacks must not hide the other's error.
		isThrottledBackup := isBackup && e.Outcome == probes.Throttled
		isInformative := !isNoRoute(err) && !isThrottledBackup
		if failure == nil || failure.Reply.Code == 0 && isInformative {
			reported = res
			failure = e
			down = ""
			if e.Outcome == probes.Failed && !isNoRoute(err) {
				down = t.name
			}
		}

		s.quitServer(base)
		if ctx.Err() != nil {
			break
		}
	}

	reported.Dialogue = s.tap.Transcript()
	return reported, failure
}

// isFinalFailure reports whether trying the next server would be wrong. Greylisting is final
// here, because the agent retries it at the same server.
func (s *session) isFinalFailure(ctx context.Context, e *probes.Error) bool {
	switch {
	case s.messageSent, s.canRetryPlaintext(e), probes.IsGreylisted(e):
		return true
	case ctx.Err() != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded):
		return true
	case e.Stage == probes.StageAuth: // many wrong passwords lock an account
		return e.Reply.Code != 0 && e.Outcome != probes.Failed
	}
	return e.Stage > probes.StageAuth && e.Reply.Code/100 == 5
}

// quitServer closes the connection and resets the session for the next server.
func (s *session) quitServer(base Result) {
	s.close()
	s.connection = connection{}
	s.tap.SetClientPaused(false)
	s.result = base
}

// serverFailure is the failed attempt at one server.
type serverFailure struct {
	Result
	err *probes.Error
}

// ResultAfterGreylisting returns the result of a submission after its last retry. If a preferred
// server failed and its backup still greylists, no mail gets in, and it returns that failure.
// Otherwise it returns its arguments.
func ResultAfterGreylisting(res Result, err error) (Result, error) {
	if res.preferred == nil || !probes.IsGreylisted(err) {
		return res, err
	}
	preferred := *res.preferred
	preferred.Dialogue = res.Dialogue
	return preferred.Result, preferred.err
}

// connectServer connects to the first of the targets and reads its greeting. With implicit TLS
// it only connects, and returns nil. Each server but the last gets an equal share of the
// remaining time to connect, and three quarters of that time to accept DATA. An MX server must also greet within
// its share. The addresses of a submission server need not, since all of them are likely to be equally slow.
func (s *session) connectServer(ctx context.Context, targets []target) (*textConn, error) {
	s.stage = probes.StageConnect
	s.deadline, _ = ctx.Deadline()
	s.serverDeadline = s.deadline
	share := s.deadline
	if left := len(targets); left > 1 {
		share = time.Now().Add(max(time.Until(s.deadline)/time.Duration(left), minServerTime))
		s.serverDeadline = time.Now().Add(time.Until(s.deadline) * 3 / 4)
	}

	conn, err := s.dialEitherFamily(ctx, targets, share)
	if err != nil {
		return nil, err
	}

	s.server = targets[0].name
	s.result.Egress = hostOf(conn.LocalAddr())
	s.result.Server = hostOf(conn.RemoteAddr())
	s.tap.Note("connected to %s from %s", s.result.Server, s.result.Egress)
	if s.cfg.Domain == "" {
		share = s.serverDeadline
	}
	s.guard = guard.New(conn, guard.Handshake, share)
	s.conn = s.tap.Conn(s.guard)
	s.stop = s.guard.WatchContext(ctx)

	var text *textConn
	if s.cfg.TLS != probes.Implicit {
		text = newTextConn(s.conn)
		_, err := text.in.Peek(1)
		s.silent = err != nil
		if err == nil {
			err = text.readGreeting()
		}
		if err != nil {
			return nil, err
		}
	}

	s.guard.SetLimits(guard.Handshake, s.serverDeadline)
	return text, nil
}

// dialEitherFamily dials the first target. If that is slow, it also dials the same host in the other address
// family. If that wins, the two change places in targets. net.Dialer does the same for a name, but would not let
// us go on to the next address after a refusal in SMTP.
func (s *session) dialEitherFamily(ctx context.Context, targets []target, deadline time.Time) (net.Conn, error) {
	first := targets[0]
	other := slices.IndexFunc(targets, func(t target) bool { return t.name == first.name && t.family() != first.family() })
	if other < 0 {
		return s.dial(ctx, first.address, deadline)
	}

	race, endRace := context.WithCancel(ctx)
	var fallback net.Conn
	var dialing sync.WaitGroup
	dialing.Go(func() {
		select {
		case <-time.After(fallbackDelay):
			if conn, err := s.dial(race, targets[other].address, deadline); err == nil {
				fallback = conn
				endRace()
			}
		case <-race.Done():
		}
	})

	conn, err := s.dial(race, first.address, deadline)
	endRace()
	dialing.Wait()

	switch {
	case fallback == nil:
		return conn, err
	case err == nil:
		conn.Close()
	}
	targets[0] = targets[other]
	targets[other] = first
	return fallback, nil
}

func (s *session) dial(ctx context.Context, address string, deadline time.Time) (net.Conn, error) {
	timedOut := probes.NewTimeout("no connection", time.Until(deadline))
	ctx, cancel := context.WithDeadlineCause(ctx, deadline, timedOut)
	defer cancel()

	conn, err := outbound.Dialer{Dial: s.cfg.Dial}.Direct(ctx, "tcp", address)
	if err != nil && !time.Now().Before(deadline) {
		<-ctx.Done() // the dialer's timer may be a moment earlier than the context's
	}
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("dialling %s: %w", address, context.Cause(ctx))
	}
	return conn, err
}

func hostOf(a net.Addr) string {
	if a == nil {
		return ""
	}
	if host, _, err := net.SplitHostPort(a.String()); err == nil {
		return probes.Clean(host)
	}
	return probes.Clean(a.String())
}

// isNoRoute reports whether this machine has no route to an address.
func isNoRoute(err error) bool {
	return errors.Is(err, syscall.ENETUNREACH) ||
		errors.Is(err, syscall.EAFNOSUPPORT) ||
		errors.Is(err, syscall.EADDRNOTAVAIL)
}
