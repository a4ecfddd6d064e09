//go:build linux

package integration

import (
	"database/sql"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	mqdaemon "mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/setup"
)

// storedSummary is the body of a row of the history's table summary.
type storedSummary struct {
	_               struct{} `cbor:",toarray"`
	Service         string
	Start, Canaries int64
	Hours           [24]int64
	Lanes           []byte
}

// extendPast copies the summaries of yesterday to earlier days, until a history has that many. None has been measured,
// as after an upgrade that changes the rules of downtime. Their test messages count as deleted.
func extendPast(b *testing.B, path string, days int) {
	h, err := history.Open(path, slog.Default())
	noError(b, err)
	yesterday := time.Now().Truncate(roster.Day).Add(-roster.Day).UnixMilli()

	var models []storedSummary
	var lanes [][]downtime.Lane
	rows, err := h.DB().Query(`SELECT body FROM summary WHERE start = ?`, yesterday)
	noError(b, err)
	for rows.Next() {
		var body []byte
		var s storedSummary
		var own []downtime.Lane
		noError(b, rows.Scan(&body))
		noError(b, cbor.Unmarshal(body, &s))
		noError(b, cbor.Unmarshal(s.Lanes, &own))
		models, lanes = append(models, s), append(lanes, own)
	}
	noError(b, rows.Err())

	noError(b, h.Write(func(tx *sql.Tx) error {
		insert, err := tx.Prepare(`REPLACE INTO summary (service, start, stale, pruned, canaries, digest, crc, body) VALUES (?, ?, 0, 2, ?, 1, ?, ?)`)
		for back := days - 1; back > 0 && err == nil; back-- { // the rows lie on the disk day by day, as a host writes them
			shift := -int64(back) * roster.Day.Milliseconds()
			for i := 0; i < len(models) && err == nil; i++ {
				s := models[i]
				s.Start, s.Lanes = s.Start+shift, wire.Marshal(shiftLanes(lanes[i], shift))
				body := wire.Marshal(&s)
				_, err = insert.Exec(s.Service, s.Start, s.Canaries, sqlite.Sum(body), body)
			}
		}
		return err
	}))
	noError(b, h.Close())
}

func shiftLanes(lanes []downtime.Lane, milliseconds int64) (shifted []downtime.Lane) {
	for _, l := range lanes {
		l.Series = slices.Clone(l.Series)
		for i := range l.Series {
			l.Series[i].First += milliseconds
			l.Series[i].Last += milliseconds
		}
		shifted = append(shifted, l)
	}
	return shifted
}

// writeIncidents gives a stopped host closed outages, evenly spread over the days before yesterday. Every hundredth has
// hit the inbound mail of all domains, and each of the others one service. It returns the ID of the newest of all domains.
func writeIncidents(b *testing.B, host setup.Host, n, days int) (newest string) {
	state, err := host.ReadState()
	noError(b, err)
	ro := state.Running.Roster
	var inbound []roster.Service
	for _, s := range ro.Services {
		if s.Path.Direction == roster.Inbound {
			inbound = append(inbound, s)
		}
	}

	st, err := store.Open(host.StatePath(mqdaemon.StoreFile), slog.Default())
	noError(b, err)
	first := time.Now().UTC().Truncate(roster.Day).Add(-time.Duration(days) * roster.Day)
	for i := range n {
		hit := ro.Services[i%len(ro.Services):][:1]
		if i%100 == 0 {
			hit = inbound
		}

		in := newOutage(ro, hit, uint64(i+1), first.Add(time.Duration(days-2)*roster.Day/time.Duration(n)*time.Duration(i)))
		st.Note(store.Change{Incident: &in, Events: in.Timeline})
		if i%100 == 0 {
			newest = in.ID
		}
	}
	noError(b, st.Close())
	return newest
}

// newOutage returns an outage of 20 minutes whose mail has been counted.
func newOutage(ro *roster.Roster, hit []roster.Service, epoch uint64, onset time.Time) api.Incident {
	subject := api.NewSubject(api.SubjectDelivery, hit[0].Provider)
	alert := api.AlertID{Cluster: ro.Cluster, Subject: subject, Epoch: epoch}
	opened, closed := onset.Add(2*time.Minute), onset.Add(20*time.Minute)
	in := api.Incident{
		ID: api.IncidentID(subject, epoch), Subject: subject, Epoch: epoch, Alert: alert, Key: alert.Key(), Provider: hit[0].Provider,
		State: api.IncidentClosed, Level: api.LevelOutage, Alerts: 1, Suspects: hit[0].Path.Providers[:1],
		Onset: onset, Opened: opened, Alerted: opened, Recovering: closed, Ended: closed, Closed: closed, Recorded: closed,
		Timeline: []api.Event{
			{At: opened, What: api.Alerted, Text: "by region-0 through on-call"},
			{At: closed, What: api.Resolved, Text: "by region-0 through on-call"},
		},
	}

	in.Tally = api.Tally{MailByService: map[string]api.Mail{}, MailUntil: closed, Final: true, Settled: true}
	for _, s := range hit {
		mail := api.Mail{Sent: 4, OnTime: 1, Delayed: 3}
		in.Services = append(in.Services, s.Name)
		in.Suspicions = append(in.Suspicions, api.Suspicion{Service: s.Name, From: onset, To: closed, Suspects: in.Suspects})
		in.Spans = append(in.Spans, api.Span{Service: s.Name, From: onset, To: closed, State: api.Down, Minutes: 20, Down: 20})
		in.Mail, in.MailByService[s.Name] = in.Mail.Plus(mail), mail
	}
	slices.Sort(in.Services)
	return in
}
