package verdict

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// Certificate proves a verdict: it holds the signed reports of a quorum of regions
// that voted alike on one epoch.
type Certificate struct {
	Reports [][]byte `cbor:"1,keyasint,omitempty" json:"reports,omitempty"`
}

// ErrCertificate is wrapped by every error about a certificate.
var ErrCertificate = errors.New("invalid certificate")

func certificateErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrCertificate, fmt.Errorf(format, args...))
}

// signedReport is a report with its envelope and its sender's index in the roster.
type signedReport struct {
	node   int
	report *wire.Report
	raw    []byte
}

// IsZero reports whether the certificate is empty.
func (c Certificate) IsZero() bool { return len(c.Reports) == 0 }

// Certificate returns the proof that a quorum holds opinion o, Up or Down. It returns
// false without a quorum, or if its regions have not heard each other lately. A
// lying region cannot spoil the proof of the others.
func (v Verdict) Certificate(o vote.Opinion) (Certificate, bool) { return v.buildCertificate(o, nil) }

// CertificateAfter is like Certificate, but the result also passes After(r, earlier).
func (v Verdict) CertificateAfter(r *roster.Roster, o vote.Opinion, earlier Certificate) (Certificate, bool) {
	if earlier.Roster(r) != r { // all current reports are later
		return v.Certificate(o)
	}

	before, err := earlier.decode(r)
	if err != nil {
		return Certificate{}, false
	}
	return v.buildCertificate(o, before)
}

func (v Verdict) buildCertificate(o vote.Opinion, before []signedReport) (c Certificate, ok bool) {
	isProvable := o == vote.Up || (o == vote.Down && v.CanOpenIncident())
	if !isProvable {
		return c, false
	}

	var usable []*Ballot
	for i := range v.Ballots {
		b := &v.Ballots[i]
		if v.effectiveOpinion(b) == o && b.signed.report != nil && checkAfter(b.signed, before) == nil {
			usable = append(usable, b)
		}
	}

	size := 0
	for _, b := range v.selectBallots(usable, o == vote.Down) {
		c.Reports = append(c.Reports, b.signed.raw)
		size += len(b.signed.raw)
	}
	return c, !c.IsZero() && size <= wire.MaxCertificate
}

// selectBallots picks a quorum of concurrent ballots, or returns nil. It starts from
// each pair that spans the domains needed; if any set spans them, some pair does.
// It prefers ballots that are concurrent with many others, and then small ones.
func (v *Verdict) selectBallots(from []*Ballot, down bool) []*Ballot {
	if v.Q == 1 {
		return from
	}

	concurrent := func(a, b *Ballot) bool { return a != b && checkConcurrent(a.signed, b.signed, a.maxGap) == nil }
	peers := map[*Ballot]int{}
	for _, a := range from {
		for _, b := range from {
			if concurrent(a, b) {
				peers[a]++
			}
		}
	}

	hasLogins := slices.ContainsFunc(from, func(b *Ballot) bool { return b.Vote.Stage == probes.StageAuth })
	spansDomains := func(pair []*Ballot) bool {
		_, domains, credentials := countDomains(pair)
		lacksCredentials := hasLogins && credentials < minDomains
		return domains >= v.neededDomains() && !lacksCredentials
	}

	order := slices.SortedStableFunc(slices.Values(from), func(a, b *Ballot) int {
		return cmp.Or(cmp.Compare(peers[b], peers[a]), cmp.Compare(len(a.signed.raw), len(b.signed.raw)))
	})

	for i, a := range order {
		for _, b := range order[i+1:] {
			chosen := []*Ballot{a, b}
			isTooNarrow := down && !spansDomains(chosen)
			if !concurrent(a, b) || isTooNarrow {
				continue
			}

			for _, next := range order {
				conflicts := func(c *Ballot) bool { return !concurrent(c, next) }
				if len(chosen) < v.Q && !slices.ContainsFunc(chosen, conflicts) {
					chosen = append(chosen, next)
				}
			}
			if len(chosen) == v.Q {
				return slices.DeleteFunc(from, func(c *Ballot) bool { return !slices.Contains(chosen, c) })
			}
		}
	}
	return nil
}

// Verify checks that a quorum of the service's regions held opinion o on the epoch,
// at about the same time. Down votes must span the domains that CountBallots asks
// for. A certificate of an earlier roster that r knows is checked against that one.
func (c Certificate) Verify(r *roster.Roster, q wire.Question, service string, epoch uint64, o vote.Opinion) error {
	r = c.Roster(r)
	index := r.ServiceIndex(service)
	if index < 0 {
		return certificateErrorf("the roster has no service %q", service)
	}

	reports, err := c.decode(r)
	if err != nil {
		return err
	}

	hash := r.Hash()
	voters := r.VotingRegions(service)
	for i, s := range reports {
		n := r.Nodes[s.node]
		if s.report.Roster != hash {
			return certificateErrorf("%s: %w", n.Name, wire.ErrRoster)
		}
		if v, ok := s.report.FindVote(q, index); !ok || v.Opinion != o || v.Epoch != epoch {
			return certificateErrorf("%s does not vote %v on %v/%s, epoch %d", n.Name, o, q, service, epoch)
		}
		isVoter := slices.ContainsFunc(voters, func(g roster.Region) bool { return g.Name == n.Region })
		if !isVoter || s.node != r.AgentIndex(n.Region) {
			return certificateErrorf("%s has no vote on %s", n.Name, service)
		}

		for _, other := range reports[:i] {
			if other.node == s.node {
				return certificateErrorf("%s votes twice", n.Name)
			}
			if err := checkConcurrent(other, s, maxReportGap(r)); err != nil {
				return certificateErrorf("%s and %s were not heard together: %w", r.Nodes[other.node].Name, n.Name, err)
			}
		}
	}

	switch v := countReports(r, reports, q, service, epoch); {
	case len(reports) < v.Q:
		return certificateErrorf("%d of %d regions, need %d", len(reports), v.N, v.Q)
	case o == vote.Down && v.Counted < v.Q:
		return certificateErrorf("AUTH fails in one credential domain only")
	case o == vote.Down && !v.CanOpenIncident():
		return certificateErrorf("all of one failure domain")
	}

	for _, raw := range c.Reports { // last, because signatures cost the most
		e, _ := wire.Parse(raw) // decode has parsed it
		if _, err := e.Verify(r); err != nil {
			return certificateErrorf("%s: %w", e.Node, err)
		}
	}
	return nil
}

// After checks that each report of c was sent after its sender had heard the
// reports of earlier. So nobody can keep old up votes to close an incident with.
// Reports under a later roster are later.
func (c Certificate) After(r *roster.Roster, earlier Certificate) error {
	was := earlier.Roster(r)
	is := c.Roster(r)
	if was != is {
		if was.Version >= is.Version {
			return certificateErrorf("it is of an earlier roster than the certificate before it")
		}
		return nil
	}

	before, err := earlier.decode(is)
	if err != nil {
		return err
	}

	reports, err := c.decode(is)
	for _, s := range reports {
		if err := checkAfter(s, before); err != nil {
			return certificateErrorf("%s: %w", is.Nodes[s.node].Name, err)
		}
	}
	return err
}

// Roster returns the roster that the certificate names if r knows it, or else r.
func (c Certificate) Roster(r *roster.Roster) *roster.Roster {
	if c.IsZero() || r.Earlier == nil {
		return r
	}
	if _, first, err := decodeReport(c.Reports[0]); err == nil {
		return cmp.Or(r.FindByHash(first.Roster), r)
	}
	return r
}

// HasKnownRoster reports whether the certificate was signed under r or an earlier roster that r
// still knows. It is true for an empty one.
func (c Certificate) HasKnownRoster(r *roster.Roster) bool {
	if c.IsZero() {
		return true
	}
	_, first, err := decodeReport(c.Reports[0])
	return err == nil && r.FindByHash(first.Roster) != nil
}

// ReportTime returns the median of the reports' wall clocks, which a minority
// cannot move far. It is zero for an empty or malformed certificate.
func (c Certificate) ReportTime() time.Time {
	var wall []int64
	for _, raw := range c.Reports {
		_, report, err := decodeReport(raw)
		if err != nil {
			return time.Time{}
		}
		wall = append(wall, report.Wall)
	}

	if len(wall) == 0 {
		return time.Time{}
	}

	slices.Sort(wall)
	return time.UnixMilli(wall[len(wall)/2]).UTC()
}

// RebuildVerdict returns the verdict of the coordinator that made the certificate,
// with only the ballots that the certificate holds.
func (c Certificate) RebuildVerdict(r *roster.Roster, q wire.Question, service string, epoch uint64) Verdict {
	r = c.Roster(r)
	reports, _ := c.decode(r) // none if malformed
	v := countReports(r, reports, q, service, epoch)
	v.At = c.ReportTime()
	v.Ballots = slices.DeleteFunc(v.Ballots, func(b Ballot) bool { return !b.Fresh })
	return v
}

// countReports tallies reports as if all other regions were silent.
func countReports(r *roster.Roster, reports []signedReport, q wire.Question, service string, epoch uint64) Verdict {
	var ballots []Ballot
	for _, region := range r.VotingRegions(service) {
		b := Ballot{Region: region}
		agent := r.AgentIndex(region.Name)
		if i := slices.IndexFunc(reports, func(s signedReport) bool { return s.node == agent }); i >= 0 {
			b.readReport(r, reports[i], q, r.ServiceIndex(service))
		}
		ballots = append(ballots, b)
	}
	return CountBallots(q, service, epoch, ballots, time.Time{})
}

// decode returns the reports without checking their signatures.
func (c Certificate) decode(r *roster.Roster) (out []signedReport, err error) {
	if c.IsZero() {
		return nil, certificateErrorf("it is empty")
	}
	if len(c.Reports) > len(r.Nodes) {
		return nil, certificateErrorf("%d reports of %d nodes", len(c.Reports), len(r.Nodes))
	}

	size := 0
	for _, raw := range c.Reports {
		size += len(raw)
		if size > wire.MaxCertificate {
			return nil, certificateErrorf("more than %d bytes", wire.MaxCertificate)
		}

		node, report, err := decodeReport(raw)
		if err != nil {
			return nil, certificateErrorf("%w", err)
		}
		if r.NodeIndex(node) < 0 {
			return nil, certificateErrorf("%w", wire.ErrUnknown)
		}
		out = append(out, signedReport{r.NodeIndex(node), &report, raw})
	}
	return out, nil
}

func decodeReport(raw []byte) (node string, r wire.Report, err error) {
	e, err := wire.Parse(raw)
	if err == nil {
		r, err = wire.Open(e)
	}
	return e.Node, r, err
}

// maxReportGap returns how many of each other's reports two signers of a certificate
// may have missed: a minute's worth by default. So nobody can combine mistakes that
// honest regions made on different days.
func maxReportGap(r *roster.Roster) uint64 {
	t := r.Timing.WithDefaults()
	return uint64(max(60, 3*t.Fresh/max(t.Alert, 1)))
}

// findEcho returns the newest report of a node that the sender had heard.
func (s signedReport) findEcho(node int) (wire.Echo, bool) {
	if i := slices.IndexFunc(s.report.Echo, func(e wire.Echo) bool { return int(e.Node) == node }); i >= 0 {
		return s.report.Echo[i], true
	}
	return wire.Echo{}, false
}

// checkConcurrent checks that each report echoes one within maxGap of the other.
func checkConcurrent(a, b signedReport, maxGap uint64) error {
	for range 2 {
		e, ok := a.findEcho(b.node)
		switch gap := max(e.Seq, b.report.Seq) - min(e.Seq, b.report.Seq); {
		case !ok:
			return errors.New("no echo")
		case e.Boot != b.report.Boot:
			return errors.New("an echo of another start")
		case gap > maxGap:
			return fmt.Errorf("an echo %d reports away", gap)
		}
		a, b = b, a
	}
	return nil
}

// checkAfter checks that the sender of s had heard the earlier reports. It skips
// nodes that the sender has never heard, since they may have left before it started.
func checkAfter(s signedReport, earlier []signedReport) error {
	for _, old := range earlier {
		order := func(boot, seq uint64) int {
			return cmp.Or(cmp.Compare(boot, old.report.Boot), cmp.Compare(seq, old.report.Seq))
		}
		if s.node == old.node && order(s.report.Boot, s.report.Seq) <= 0 {
			return errors.New("not newer than its own report in the earlier certificate")
		}
		if e, ok := s.findEcho(old.node); ok && s.node != old.node && order(e.Boot, e.Seq) < 0 {
			return errors.New("sent before the earlier certificate")
		}
	}
	return nil
}
