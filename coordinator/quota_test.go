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
	e, err := wire.Parse(raw)
	if err != nil {
		p.Fatalf("parsing remark number %d: %v", len(all), err)
	}
	if !p.receiver.node.RetainSigned(raw) {
		p.Fatalf("the other coordinator does not retain remark number %d, want it retained: %+v", len(all), r)
	}
	if !p.receiver.remarks.receiveRemark(e, raw) {
		p.Fatalf("the other coordinator drops remark number %d, want it accepted as by the sender: %+v", len(all), r)
	}
	return r, nil
}

// fill checks that the sender accepts want remarks and refuses the next. It returns the last accepted one.
func (p pair) fill(want int, next func(i int) api.Remark) (last api.Remark) {
	p.Helper()
	for i := range want + 1 {
		r, err := p.add(next(i))
		isRefused := errors.Is(err, api.ErrInvalid)
		if isRefused != (i == want) {
			p.Fatalf("remark number %d gives the error %v, want the limit to be %d", i+1, err, want)
		}
		if isRefused {
			wantContains(p, "refusal of a remark beyond the limit", err.Error(), "the limit")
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
		p.Fatalf("adding a remark of kind %s gives the error %v, want it accepted", r.Kind, err)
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
		p.sender.decider.commitTransitions([]incident.Transition{
			transition(p.sender, incident.TransitionOpened, time.Now()),
		}, nil)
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
		p.mustAdd(api.Remark{Kind: api.Silence, Until: time.Now().Add(time.Hour), Text: "<"})

		text := strings.Repeat("<", maxRemarkText) // each takes six bytes in JSON
		_, err := p.add(api.Remark{Kind: api.Silence, Until: time.Now().Add(time.Hour), Text: text})
		if !errors.Is(err, api.ErrInvalid) {
			p.Errorf("error for a remark that is too large as JSON = %v, want %v", err, api.ErrInvalid)
		}
	})
}

// The receiver may not run the newest configuration yet, or one of the window's domains was removed since.
func TestAWindowIsTakenWhateverTheConfiguration(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	now := time.Now()
	r := api.Remark{
		ID:       "a",
		Made:     now,
		Kind:     api.Silence,
		Author:   "ann",
		Services: []string{"mail", "new"},
		From:     now,
		Until:    now.Add(time.Hour),
	}
	if _, err := c.remarks.encodeRemark(r); err != nil {
		t.Errorf("a window with an unknown service gives the error %v, want it accepted", err)
	}
}

func TestARemarkThatCannotBeSavedSaysSo(t *testing.T) {
	st, err := store.Open(filepath.Join(t.TempDir(), "missing", "coordinator.db"), quiet())
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()

	c := coordinator(t, st)
	silence := api.Remark{Kind: api.Silence, Author: "ann", Until: time.Now().Add(time.Hour)}
	if _, err := c.AddRemark(silence); !errors.Is(err, api.ErrNotSaved) {
		t.Errorf("error of AddRemark without a disk = %v, want %v", err, api.ErrNotSaved)
	}
	if !c.cfg.areSilenced(time.Now(), []string{"mail"}) {
		t.Error("the service is not silenced, want the silence in effect although it was not saved")
	}
}
