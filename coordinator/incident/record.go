package incident

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/verdict"
	"mailquorum/internal/wire"
)

// episodes returns them in the order of verdict.Record.EpisodeCounters.
func (s *state) episodes() []*episode {
	return []*episode{&s.Blind, &s.Regional, &s.Account, &s.Route, &s.Change}
}

// Record returns the record to gossip.
func (m *Machine) Record() verdict.Record {
	r := m.s.Record
	for i, e := range m.s.episodes() {
		*r.EpisodeCounters()[i] = e.endedCount()
	}
	return r
}

// Merge takes another coordinator's record, and returns the notices that this one
// has missed. An invalid record returns verdict.ErrRecord and changes nothing.
func (m *Machine) Merge(now time.Time, r verdict.Record) (out []Notice, err error) {
	if r.Provider != m.s.Record.Provider {
		return nil, fmt.Errorf("%w: %s is not %s", verdict.ErrRecord, r.Provider, m.s.Record.Provider)
	}

	newer := verdict.CompareRecords(r, m.s.Record) > 0
	if newer {
		if err := r.Verify(m.roster); err != nil {
			return nil, err
		}
	}

	for i, e := range m.s.episodes() {
		e.skipTo(*r.EpisodeCounters()[i])
	}
	if !newer {
		return nil, nil
	}

	m.s.Record = r
	if r.Opened == m.s.Epoch && m.s.Repeats == 0 {
		m.s.Onset = r.OnsetTime()
		if m.s.First == m.s.Epoch {
			m.s.Began = m.s.Onset
		}
	}

	if m.IsOpen() && r.Closed >= m.s.Epoch {
		out = append(out, m.adoptClose(now))
	}
	if r.Opened > m.s.Epoch {
		out = append(out, m.adoptOpening(now))
		if !r.Open() {
			out = append(out, m.adoptClose(now))
		}
	}
	return out, nil
}

// adoptOpening announces the record's epoch from its certificate. The next Step
// finds the other services that it hits.
func (m *Machine) adoptOpening(now time.Time) Notice {
	r := m.s.Record
	v := r.Down.RebuildVerdict(m.roster, wire.Delivery, r.Service, r.Opened)
	live := m.verdicts[r.Service]
	m.verdicts[r.Service] = v
	defer func() { m.verdicts[r.Service] = live }()

	happened := m.missedTime(now, v.At)
	kind := m.beginEpoch(cmp.Or(happened, now), v, r.OnsetTime())

	x := m.addMember(v)
	m.updateRegions(now, x)
	if r.Outage {
		m.markDown(x, v.At, true)
	} else {
		x.Level = api.LevelDegraded
	}

	m.updateSuspects(now, x, v.At)
	m.updateDue(x)
	return m.announceOpening(kind, now, happened)
}

// adoptClose announces a close that another coordinator has proved. If the record is
// of a later epoch, all that is known is that this one was over before that began.
func (m *Machine) adoptClose(now time.Time) Notice {
	r := m.s.Record
	if r.Opened != m.s.Epoch {
		return m.announceClose(now, m.missedTime(now, later(r.OnsetTime(), m.s.Onset)))
	}

	happened := m.missedTime(now, later(r.Up.ReportTime(), m.s.Onset))
	if !happened.IsZero() || m.s.State == api.IncidentOpen { // this coordinator has missed something
		m.importDowntime(r.Downtime, cmp.Or(happened, now))
	}
	return m.announceClose(now, happened)
}

func (m *Machine) exportDowntime() (out []verdict.Span) {
	for _, d := range m.s.Downtime[max(0, len(m.s.Downtime)-verdict.MaxSpans):] {
		out = append(out, verdict.Span{
			Service:  d.Service,
			From:     d.From.UnixMilli(),
			To:       d.To.UnixMilli(),
			Suspects: m.pathOf(d.Service).SetOf(d.Suspects...),
		})
	}
	return out
}

// importDowntime adds the spans that lie within the incident. They replace those that they overlap.
func (m *Machine) importDowntime(spans []verdict.Span, closed time.Time) {
	for _, x := range m.s.Members {
		m.endDowntime(x, "")
	}

	for _, s := range spans {
		d := api.Downtime{
			Service:  s.Service,
			From:     later(m.s.Began, time.UnixMilli(s.From)).UTC(),
			To:       time.UnixMilli(s.To).UTC(),
			Suspects: m.pathOf(s.Service).List(s.Suspects),
		}
		if d.To.Before(d.From) || d.To.After(closed) || !slices.Contains(m.services, d.Service) {
			continue
		}

		isReplaced := func(own api.Downtime) bool {
			isStart := own.To.Equal(own.From) && own.From.Equal(d.From) // all that the certificate has told
			overlaps := own.From.Before(d.To) && own.To.After(d.From)
			return own.Service == d.Service && (isStart || overlaps)
		}
		m.s.Downtime = append(slices.DeleteFunc(m.s.Downtime, isReplaced), d)
		m.s.Services = sortedSet(append(m.s.Services, d.Service))
	}
}

// missedTime returns t if it is long before now, and otherwise zero.
func (m *Machine) missedTime(now, t time.Time) time.Time {
	if now.Sub(t) <= m.timing.Fresh {
		return time.Time{}
	}
	return t
}
