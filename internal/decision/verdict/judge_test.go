package verdict

import (
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"mailquorum/internal/decision/blame"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/vote"
)

func TestAnAbstentionCountsWithoutANewCanary(t *testing.T) {
	d := newDrawing(t, &datadriven.TestData{Input: "a ..xxxx\nbc ......"})
	judge, log := NewJudge(d.roster), d.buildLog()
	judge.Judge(d.now(), log, d.states, nil)

	states := []RegionState{{Fresh: true, Abstains: vote.ControlFails}, {Fresh: true}, {Fresh: true}}
	if got := judge.Judge(d.now(), log, states, nil).Verdicts[0].Abstain; got != 1 {
		t.Errorf("abstaining regions after one has begun to distrust its network = %d, want 1", got)
	}
}

// Nodes ask for the result every second, so it must cost nothing while nothing changes. But no change may be missed.
func TestWhatMakesANewResult(t *testing.T) {
	type input struct {
		RegionState
		now       time.Time
		log       *observation.Log
		settingUp []int
	}
	for name, c := range map[string]struct {
		change func(*input)
		isNew  bool
	}{
		"nothing":            {func(*input) {}, false},
		"under five minutes": {func(in *input) { in.now = in.now.Add(5*time.Minute - time.Second) }, false},
		"five minutes":       {func(in *input) { in.now = in.now.Add(5 * time.Minute) }, true},
		"a canary":           {func(in *input) { in.log.Put(observation.Observation{Sent: in.now}) }, true},
		"the setup":          {func(in *input) { in.settingUp = []int{0} }, true},
		"contact":            {func(in *input) { in.Fresh = true }, true},
		"the last contact":   {func(in *input) { in.Heard = start }, true},
		"an MX lookup":       {func(in *input) { in.MX = []vote.MX{{State: blame.Broken}} }, true},
		"a changed path":     {func(in *input) { in.Changes = map[int][]vote.Change{0: {{New: "mx2"}}} }, true},
		"a fault's part":     {func(in *input) { in.Faults[0].Part = vote.PartPort }, true},
		"a fault's name":     {func(in *input) { in.Faults[0].Name = "inbox" }, true},
		"a fault's reason":   {func(in *input) { in.Faults[0].Reason = "timeout" }, true},
		"a fault's services": {func(in *input) { in.Faults[0].Services = []uint16{0} }, true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDrawing(t, &datadriven.TestData{Input: "a domain=12 ..."})
			judge := NewJudge(d.roster)
			in := input{RegionState: RegionState{Faults: []vote.Fault{{}}}, now: d.now(), log: d.buildLog()}
			first := judge.Judge(in.now, in.log, []RegionState{{Faults: []vote.Fault{{}}}}, nil)

			c.change(&in)
			if isNew := judge.Judge(in.now, in.log, []RegionState{in.RegionState}, in.settingUp) != first; isNew != c.isNew {
				t.Errorf("the result is new = %t, want %t", isNew, c.isNew)
			}
		})
	}
}

func TestANewResultReplacesTheDoubtsAndLeavesTheOldOneAlone(t *testing.T) {
	d := newDrawing(t, &datadriven.TestData{Input: "abc .xx\na content x"})
	judge := NewJudge(d.roster)
	first := judge.Judge(d.now(), d.buildLog(), d.states, nil)

	second := judge.Judge(d.now(), observation.NewLog(1), d.states, nil)
	if content := second.Verdicts[0].Content; second.Doubts != nil || content.IsFailing {
		t.Errorf("after all failures have expired, doubts = %+v and content = %+v, want none", second.Doubts, content)
	}
	if !first.Verdicts[0].IsBlocked() {
		t.Error("the first result has lost its blockage, although other goroutines may still read it")
	}
}

func TestNothingIsKnownBeforeTheFirstResult(t *testing.T) {
	d := newDrawing(t, &datadriven.TestData{Input: "abc -"})
	if got := Onsets(d.roster, nil); got != nil {
		t.Errorf("onsets without a result = %v, want none", got)
	}
	if !new(Verdict).IsBlind() {
		t.Error("the zero verdict can tell, want it blind")
	}
}

func TestWhatTheLatestCanariesShowSinceATime(t *testing.T) {
	earlier, later, last := now.Add(-step), now.Add(step), now.Add(2*step)
	for name, c := range map[string]struct {
		latest           Latest
		works, hasFailed bool
	}{
		"only old news":              {Latest{Delivered: now, Stuck: earlier, Late: now}, false, false},
		"an arrival":                 {Latest{Delivered: later, Stuck: now}, true, false},
		"a late arrival":             {Latest{Delivered: later, Late: later}, true, true},
		"an arrival, then a failure": {Latest{Delivered: later, Stuck: last}, false, true},
		"both at once":               {Latest{Delivered: later, Stuck: later}, false, true},
		"a failure, then an arrival": {Latest{Delivered: last, Stuck: later}, true, true},
	} {
		works, hasFailed := c.latest.WorksSince(now), c.latest.HasFailedSince(now)
		if works != c.works || hasFailed != c.hasFailed {
			t.Errorf("%s: works, has failed = %t, %t, want %t, %t", name, works, hasFailed, c.works, c.hasFailed)
		}
	}
}
