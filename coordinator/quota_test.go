package coordinator

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
)

// pair is a coordinator that takes commands, and another that hears each remark that the first accepts.
type pair struct {
	*testing.T
	sender, receiver *Coordinator
}

func playPair(t *testing.T, script func(p pair)) {
	synctest.Test(t, func(t *testing.T) {
		script(pair{t, coordinator(t, store.NewInMemory()), coordinator(t, store.NewInMemory())})
	})
}

// add fails the test if the sender accepts a remark that the receiver drops.
func (p pair) add(r api.Remark) (api.Remark, error) {
	p.Helper()
	time.Sleep(time.Second) // so that the newest remark is the last
	r.Author = "ann"
	r, err := p.sender.AddRemark(r)
	if err != nil {
		return r, err
	}

	all := p.sender.cfg.Store.ListRemarks()
	raw := all[len(all)-1].Raw
	if e, err := wire.Parse(raw); err != nil || !p.receiver.node.RetainSigned(raw) || !p.receiver.remarks.receiveRemark(e, raw) {
		p.Fatalf("remark number %d was accepted, but the other coordinator drops it: %+v", len(all), r)
	}
	return r, nil
}

// fill adds remarks until the sender refuses one, and returns the last that it has accepted.
func (p pair) fill(want int, next func(i int) api.Remark) (last api.Remark) {
	p.Helper()
	for i := range want + 1 {
		r, err := p.add(next(i))
		if isRefused := errors.Is(err, api.ErrInvalid); isRefused != (i == want) || isRefused && !strings.Contains(err.Error(), "the limit") {
			p.Fatalf("remark number %d gives the error %v, want the limit to be %d", i+1, err, want)
		}
		if err == nil {
			last = r
		}
	}
	return last
}

func (p pair) mustAdd(r api.Remark) api.Remark {
	p.Helper()
	r, err := p.add(r)
	if err != nil {
		p.Fatalf("a remark of kind %s is refused: %v", r.Kind, err)
	}
	return r
}

func (p pair) silenceAndResume() {
	p.Helper()
	silence := p.mustAdd(api.Remark{Kind: api.Silence, Until: time.Now().Add(time.Hour)})
	p.mustAdd(api.Remark{Kind: api.End, Of: silence.ID})
}

func TestPlannedWindowsCrowdOutNoSilence(t *testing.T) {
	playPair(t, func(p pair) {
		planned := func(i int) api.Remark {
			from := time.Now().AddDate(0, 0, 7+i)
			return api.Remark{Kind: []string{api.Maintenance, api.Silence}[i%2], From: from, Until: from.Add(time.Hour)}
		}
		last := p.fill(maxOpenWindows, planned)
		p.silenceAndResume()

		p.mustAdd(api.Remark{Kind: api.End, Of: last.ID})
		p.fill(1, planned)
	})
}

func TestNotesAreLimitedByTheDay(t *testing.T) {
	playPair(t, func(p pair) {
		p.sender.decider.commitTransitions([]incident.Transition{transition(p.sender, incident.TransitionOpened, time.Now())}, nil)
		note := func(i int) api.Remark {
			return api.Remark{Kind: api.Note, Incident: firstIncident, Text: fmt.Sprint(i)}
		}
		p.fill(maxDailyRemarks, note)
		p.silenceAndResume()

		time.Sleep(24 * time.Hour)
		p.mustAdd(note(0))
	})
}

func TestARemarkThatIsTooLargeForTheOthersIsRefused(t *testing.T) {
	playPair(t, func(p pair) {
		text := strings.Repeat("<", maxRemarkText) // each takes six bytes in JSON
		if _, err := p.add(api.Remark{Kind: api.Silence, Until: time.Now().Add(time.Hour), Text: text}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("the error is %v, want a refusal", err)
		}
	})
}

// The receiver may not run the newest configuration yet, or one of the window's domains was removed since.
func TestAWindowIsTakenWhateverTheConfiguration(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	now := time.Now()
	r := api.Remark{ID: "a", Made: now, Kind: api.Silence, Author: "ann", Services: []string{"mail", "new"}, From: now, Until: now.Add(time.Hour)}
	if _, err := c.remarks.encodeRemark(r); err != nil {
		t.Errorf("the window is dropped: %v", err)
	}
}

func TestARemarkThatCannotBeSavedSaysSo(t *testing.T) {
	st, err := store.Open(filepath.Join(t.TempDir(), "missing", "coordinator.db"), quiet())
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()

	c := coordinator(t, st)
	if _, err := c.AddRemark(api.Remark{Kind: api.Silence, Author: "ann", Until: time.Now().Add(time.Hour)}); !errors.Is(err, api.ErrNotSaved) {
		t.Errorf("the error is %v, want %v", err, api.ErrNotSaved)
	}
	if !c.cfg.areSilenced(time.Now(), []string{"mail"}) {
		t.Error("the silence is not in effect")
	}
}
