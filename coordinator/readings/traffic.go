package readings

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mailquorum/coordinator/records"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

// This file has the test messages that the status page draws. All viewers of a page share one reading, and only one
// reading runs at a time, so that they cannot take more than one core. Each method waits for at most a second, and
// callers must not change its result.

// Traffic returns the test messages and figures of one domain's services in a time of some length, which ends at until,
// or now if that is zero. It returns false if the history has not answered yet.
func (rd *Readings) Traffic(services []string, length time.Duration, until time.Time) (api.Traffic, bool) {
	read := func(r api.Range) (api.Traffic, error) { return rd.records.ReadTraffic(services, r) }
	return rd.shareTraffic(fmt.Sprint(services), length, until, read)
}

// GroupTraffic is Traffic for the overview. It returns one lane for each list of services, under the list's key.
func (rd *Readings) GroupTraffic(
	lanes map[string][]string, length time.Duration, until time.Time,
) (api.Traffic, bool) {
	read := func(r api.Range) (api.Traffic, error) { return rd.records.ReadGroupTraffic(lanes, r) }
	return rd.shareTraffic(fmt.Sprint(lanes), length, until, read)
}

func (rd *Readings) shareTraffic(
	key string, length time.Duration, until time.Time, read func(api.Range) (api.Traffic, error),
) (api.Traffic, bool) {
	shared := rd.traffic.find(fmt.Sprint(key, length, until.Unix()), cachedTraffic)

	// A reading lasts until the bars would have moved by about a pixel.
	upkeep := rd.node.Timing.Upkeep
	maxAge := min(max(shared.last().Length()/720, upkeep/12), records.CompareIntervals*upkeep)
	return shared.get(maxAge, readInTurn(rd, func() (api.Traffic, error) {
		end := until
		if end.IsZero() {
			end = time.Now()
		}
		return read(api.Range{From: end.Add(-length), To: end})
	}))
}

// IncidentTraffic returns the lanes of an incident, or false if the history has not answered yet.
func (rd *Readings) IncidentTraffic(in api.Incident) (api.Traffic, bool) {
	read := readInTurn(rd, func() (api.Traffic, error) { return rd.records.ReadIncidentTraffic(in) })
	return rd.traffic.find(in.ID, cachedTraffic).get(rd.maxAgeOfMail(in), read)
}

// Message returns a test message, as records.Records.ReadMessage does. It returns api.ErrUnavailable if the history has
// not answered yet.
func (rd *Readings) Message(service string, sent time.Time, id probes.ID) (api.Message, error) {
	read := readInTurn(rd, func() (foundMessage, error) {
		m, err := rd.records.ReadMessage(service, sent, id)
		if errors.Is(err, api.ErrNotFound) {
			return foundMessage{err: err}, nil
		}
		return foundMessage{message: m}, err
	})

	key := fmt.Sprint(service, " ", sent.Unix(), id)
	found, ok := rd.messages.find(key, cachedViews).get(rd.node.Timing.Upkeep/12, read)
	if !ok {
		return api.Message{}, api.ErrUnavailable
	}
	return found.message, found.err
}

// foundMessage is a test message, or the error that says that the history does not have it.
type foundMessage struct {
	message api.Message
	err     error
}

// maxWaitForTurn is how long a reading waits for the others. That keeps them from piling up behind a database that
// hangs.
const maxWaitForTurn = 10 * time.Second

// readInTurn returns a function that brings the history up to date, and calls read once no other reading runs.
func readInTurn[T any](rd *Readings, read func() (T, error)) func() (T, error) {
	return func() (value T, err error) {
		if rd.records.History == nil {
			return value, records.ErrNoHistory
		}
		rd.records.Refresh()

		ctx, cancel := context.WithTimeout(context.Background(), maxWaitForTurn)
		defer cancel()
		if rd.reading.Acquire(ctx, 1) != nil {
			return value, api.ErrUnavailable
		}
		defer rd.reading.Release(1)

		if value, err = read(); err != nil {
			rd.node.Log.Warn("cannot read the history for the status page", "err", err)
		}
		return value, err
	}
}
