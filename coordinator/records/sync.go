package records

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
)

const (
	CompareIntervals = 15                  // probe intervals between two comparisons with another coordinator
	detailsKept      = 14 * 24 * time.Hour // how long the history keeps details of timely canaries
	copyTimeout      = 2 * time.Minute     // for a page; the other may first have to summarize

	// The prefixes of the records' keys.
	incidentPrefix = "incident/"
	remarkPrefix   = "remark/"
	termsPrefix    = "terms/"
)

// syncer makes the past the same at all coordinators. It enters closed incidents, remarks and terms
// into the history, copies what the other coordinators' histories have, and brings the result into the store.
type syncer struct {
	*Config
	changed func(since time.Time) // figures from then on may have changed

	remarks int // how many the store had when they were last entered into the history; only run uses it

	running func() terms.Terms

	isLoading atomic.Bool // the first Load is running, which takes many seconds after a thousand changes of the file

	poolMu sync.Mutex
	pool   terms.Pool

	mu         sync.Mutex
	compared   map[string]time.Time   // by coordinator: when; none since it was last away
	terms      map[string]terms.Terms // by key
	isLoaded   bool                   // terms is, and this host's other files are copied
	unreadable map[string]bool        // the keys of the records that cannot be decoded
	domains    []string               // of all terms, sorted; it is replaced, and never changed
}

// run keeps the history in step with the others until ctx ends.
func (s *syncer) run(ctx context.Context) {
	interval := s.Node.Timing.Upkeep
	pause := min(interval/4, s.Node.Timing.Report)
	var nextRound time.Time
	for hasFailed := false; ctx.Err() == nil; wait.For(ctx, instant.UntilTick(time.Now(), pause)) {
		now := time.Now()
		isRound := !now.Before(nextRound)
		var err error
		if s.History.HasShownDamage() {
			nextRound, isRound = now, true
			err = s.replaceDamaged()
		}
		if err == nil {
			err = s.compareAll(ctx, now, isRound)
		}
		if err == nil && isRound {
			nextRound = now.Add(CompareIntervals * interval)
			err = errors.Join(s.updateSpare(ctx, now), s.Prune(ctx, now))
		}

		if err != nil && !hasFailed && ctx.Err() == nil {
			s.Node.Log.Warn("cannot bring the history up to date: retrying", "err", err)
		}
		hasFailed = err != nil
		if hasFailed {
			wait.For(ctx, interval/4)
		}
	}
}

// compareAll compares the history with each coordinator that is due. In a round, after a new remark, and for a while
// after an incident has closed, it also compares store and history.
func (s *syncer) compareAll(ctx context.Context, now time.Time, isRound bool) error {
	hasJustClosed := now.Sub(s.Store.LastRecorded()) < s.Node.Timing.Upkeep
	if remarks := s.Store.CountRemarks(); isRound || hasJustClosed || remarks != s.remarks {
		if err := s.Load(ctx, now); err != nil {
			return err
		}
		// No journal has these, so they cannot wait for the next round. That reports a failure.
		_ = s.useSpare(func(spare *history.History) error { return spare.CopyRecords(s.History.Source(ctx)) })
		s.remarks = remarks
	}

	var errs []error
	for _, p := range s.Node.Peers(now) {
		if !p.IsCoordinator() || p.Name == s.Node.Name {
			continue
		}

		last := s.lastCompared(p.Name, p.Fresh)
		isDue := now.Sub(last) >= CompareIntervals*s.Node.Timing.Upkeep
		if p.Fresh && (isDue || hasJustClosed) {
			errs = append(errs, s.compareWith(ctx, p.Name, now, last, isDue))
		}
	}
	return errors.Join(errs...)
}

// Load compares store and history. The first time, it fills the history from this host's other files too.
func (s *syncer) Load(ctx context.Context, now time.Time) error {
	if !s.hasLoaded() {
		s.isLoading.Store(true)
		defer s.changed(now) // the incidents are not counted meanwhile
		defer s.isLoading.Store(false)

		if err := s.fillFromOwnFiles(ctx, now); err != nil {
			return errors.Join(err, s.exchangeRecords(now))
		}
	}
	if err := s.exchangeRecords(now); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.isLoaded = true
	return nil
}

func (s *syncer) hasLoaded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isLoaded
}

// lastCompared returns when the history was compared with a coordinator, or zero if it has been away since.
func (s *syncer) lastCompared(name string, isHeard bool) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !isHeard {
		delete(s.compared, name)
	}
	return s.compared[name]
}

// compareWith copies from another coordinator: everything, or only its records.
func (s *syncer) compareWith(ctx context.Context, name string, now, last time.Time, isWhole bool) error {
	conn, err := s.Node.DialPeer(ctx, name, roster.Coordinator)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	ask := func(q history.Query) (p history.Page, err error) {
		if err := conn.SetDeadline(time.Now().Add(copyTimeout)); err != nil {
			return p, err
		}
		err = canarysync.Call(conn, &q, &p, history.MaxPage)
		return p, err
	}
	if !isWhole {
		return errors.Join(s.History.CopyRecords(ask), s.exchangeRecords(now))
	}

	// The agents bring the present hour, unless they have lost their journals while we were away.
	until := now
	if last.IsZero() {
		until = now.Add(time.Hour)
	}
	if err := s.copyFrom(ask, until, now); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.compared[name] = now
	return nil
}

// copyFrom copies the records first, since they say which canaries to keep.
func (s *syncer) copyFrom(ask history.Source, until, now time.Time) error {
	if err := errors.Join(s.History.CopyRecords(ask), s.exchangeRecords(now)); err != nil {
		return err
	}

	since, err := s.History.CopyCanaries(ask, until, now)
	if !since.IsZero() {
		s.changed(since)
	}
	return err
}

// Serve lets another coordinator copy from the history.
func (s *syncer) Serve(peer string, conn net.Conn) {
	if n, _ := s.Node.Roster.Node(peer); n.IsCoordinator() && s.History != nil {
		err := canarysync.Respond(conn, s.History.Answer)
		s.Node.Log.Debug("a coordinator stopped copying the history", "peer", peer, "err", err)
	}
}

// IsCatchingUp reports whether the history is still being read or repaired, or may lack what another coordinator has.
// The latter holds until it is compared with one, and with all that are heard.
func (s *syncer) IsCatchingUp(now time.Time) bool {
	peers := s.Node.Peers(now)
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range peers {
		isOther := p.IsCoordinator() && p.Name != s.Node.Name
		isNeeded := p.Fresh || len(s.compared) == 0
		if isOther && isNeeded && s.compared[p.Name].IsZero() {
			return s.History != nil
		}
	}
	isDamaged := s.History != nil && s.History.HasShownDamage()
	return isDamaged || s.isLoading.Load() || (s.Former != nil || s.Spare != nil) && !s.isLoaded
}

// exchangeRecords gives the better version of each record to the store and to the history.
func (s *syncer) exchangeRecords(now time.Time) error {
	ranks, err := s.History.ListRanks()
	if err != nil {
		return err
	}
	own, err := s.listOwnRecords(now, ranks)
	if err != nil {
		return err
	}

	for key, r := range own {
		if bytes.Compare(r.Rank, ranks[key]) > 0 {
			err = errors.Join(err, s.History.PutRecord(r))
		}
	}
	var windows []store.Remark
	for key, rank := range ranks {
		if bytes.Compare(rank, own[key].Rank) > 0 {
			err = errors.Join(err, s.importRecord(now, key, &windows))
		}
	}
	for _, w := range windows { // last, since other remarks may have ended them
		s.ReceiveWindow(w)
	}

	return errors.Join(err, s.enterTerms())
}

// listOwnRecords returns the store's closed incidents and remarks, and the terms that are loaded, by key. It first
// forgets what it has read of records that the history no longer has, as after a restore.
func (s *syncer) listOwnRecords(now time.Time, ranks map[string][]byte) (map[string]history.Record, error) {
	incidents, err := s.Store.IncidentsBetween(time.Time{}, now)
	if err != nil {
		return nil, err
	}

	records := map[string]history.Record{}
	add := func(r history.Record) { records[r.Key] = r }
	for _, in := range incidents {
		if !in.Closed.IsZero() && in.Subject.Kind() != api.SubjectUnconfirmed {
			add(incidentRecord(in))
		}
	}
	for _, r := range s.Store.ListRemarks() {
		if r.Kind != api.Drill {
			add(newRecord(remarkPrefix+r.ID, r))
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.unreadable, func(key string, _ bool) bool { return ranks[key] == nil })
	maps.DeleteFunc(s.terms, func(key string, _ terms.Terms) bool { return ranks[key] == nil })
	for key := range s.terms {
		add(history.Record{Key: key, Rank: onlyVersion}) // they come from the history, which has the body
	}
	return records, nil
}

// onlyVersion is the rank of a record that never changes.
var onlyVersion = []byte{1}

func newRecord(key string, v any) history.Record {
	body, err := api.MarshalStored(v)
	if err != nil {
		panic("coordinator: " + err.Error()) // plain data only
	}
	return history.Record{Key: key, Rank: onlyVersion, Body: body}
}

// incidentRecord ranks a coordinator's version of an incident. The best is that of the first to close it
// among those that saw all of it. One that learns of the close later has not, so it changes nothing. The tally is left
// out, since each coordinator counts it from the canaries.
func incidentRecord(in api.Incident) history.Record {
	in.Tally = api.Tally{}
	r := newRecord(incidentPrefix+in.ID, in)

	sawAll := uint64(1)
	if in.Partial {
		sawAll = 0
	}

	criteria := []uint64{
		sawAll,
		^uint64(in.Recorded.UnixMilli()),
		uint64(len(in.Timeline)),
		uint64(len(in.Notices)),
		uint64(crc32.ChecksumIEEE(r.Body)),
	}

	r.Rank = nil
	for _, n := range criteria {
		r.Rank = binary.BigEndian.AppendUint64(r.Rank, n)
	}
	return r
}

// importRecord brings a record of the history into the store, or into s.terms. A silence or maintenance that may still
// hold is only added to windows, because its signature and its limits must be checked.
func (s *syncer) importRecord(now time.Time, key string, windows *[]store.Remark) error {
	r, err := s.History.ReadRecord(key)
	if err != nil || r.Key == "" {
		return err
	}

	if err := s.decodeRecord(now, r, windows); err != nil {
		s.noteUnreadable(r, err)
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.unreadable, key)
	return nil
}

var errMisnamed = errors.New("its content does not match its name")

// decodeRecord skips a kind of record that it does not know, which a later release may have written.
func (s *syncer) decodeRecord(now time.Time, r history.Record, windows *[]store.Remark) error {
	switch {
	case strings.HasPrefix(r.Key, incidentPrefix):
		var in api.Incident
		if err := api.UnmarshalStored(r.Body, &in); err != nil || r.Key != incidentPrefix+in.ID || in.Closed.IsZero() {
			return cmp.Or(err, errMisnamed)
		}
		if s.Store.ReplaceIncident(in) {
			s.changed(in.Onset)
		}

	case strings.HasPrefix(r.Key, remarkPrefix):
		var remark store.Remark
		if err := api.UnmarshalStored(r.Body, &remark); err != nil || r.Key != remarkPrefix+remark.ID {
			return cmp.Or(err, errMisnamed)
		}
		if remark.Until.Before(now) {
			s.Store.Note(store.Change{Remark: &remark})
		} else {
			*windows = append(*windows, remark)
		}

	case strings.HasPrefix(r.Key, termsPrefix):
		s.poolMu.Lock()
		t, err := s.pool.Decode(r.Body)
		s.poolMu.Unlock()
		if err != nil {
			return err
		}

		s.mu.Lock()
		s.terms[r.Key] = t
		s.domains = t.AddDomains(s.domains)
		s.mu.Unlock()
		s.changed(t.From)
	}
	return nil
}

// enterTerms adds the running configuration to the history, unless that has it.
func (s *syncer) enterTerms() error {
	t := s.running()
	if s.hasTerms(t) {
		return nil
	}

	r := newRecord(fmt.Sprintf("%s%d/%s", termsPrefix, t.From.UnixMilli(), s.Node.Name), s.runningConfiguration())
	if err := s.History.PutRecord(r); err != nil {
		return err
	}
	return s.importRecord(t.From, r.Key, nil)
}

func (s *syncer) runningConfiguration() terms.Configuration {
	return terms.Configuration{
		From:    s.Started.UTC().Truncate(time.Millisecond),
		Roster:  s.Node.Roster,
		Rules:   s.Rules,
		Windows: s.Maintenance,
	}
}

// hasTerms reports whether the known terms of t's time say the same as t.
func (s *syncer) hasTerms(t terms.Terms) bool {
	s.mu.Lock()
	known := terms.NewLog(slices.Collect(maps.Values(s.terms)))
	s.mu.Unlock()
	return len(known) > 0 && known.At(t.From).IsSame(t)
}

// Terms returns all known terms, with the running ones.
func (s *syncer) Terms() terms.Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return terms.NewLog(append(slices.Collect(maps.Values(s.terms)), s.running()))
}

// PastDomains returns all domains that were monitored from some time on. Until the history has been read, that is the
// time of the last reload. Callers must not change the list.
func (s *syncer) PastDomains() (names []string, since time.Time) {
	s.mu.Lock()
	names, isLoaded := s.domains, s.isLoaded
	s.mu.Unlock()

	if !isLoaded {
		return names, s.Started
	}
	return names, s.Terms()[0].From
}

// Prune deletes old canaries, except those of incidents.
func (s *syncer) Prune(ctx context.Context, now time.Time) error {
	incidents, err := s.Store.IncidentsBetween(time.Time{}, now)
	if err != nil {
		return err
	}
	if err := s.History.Summarize(); err != nil {
		return err
	}

	log := s.Terms()
	keep := func(service string) (periods []history.Period) {
		for _, in := range incidents {
			if in.Affects(service) {
				before := report.UsualIntervals * log.At(in.Onset).IntervalOf(service)
				periods = append(periods, history.Period{From: in.Onset.Add(-before), To: cmp.Or(in.Closed, now)})
			}
		}
		return periods
	}
	prune := func(h *history.History) error {
		return h.Prune(ctx, now.Add(-max(s.Keep, history.ResolvedAfter)), now.Add(-detailsKept), keep)
	}
	return errors.Join(prune(s.History), s.useSpare(prune))
}
