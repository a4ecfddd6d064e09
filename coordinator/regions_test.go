package coordinator

import (
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// works is the fate of a canary that arrives in time.
const works = vote.None

// fateName names the fate of a canary in the output of a test.
func fateName(fate vote.Reason) string {
	if fate == works {
		return "works"
	}
	return fate.String()
}

// regions stands in for the agents of a roster. Tests give it their observations, and it judges them.
type regions struct {
	roster *roster.Roster
	log    *observation.Log
	judge  *verdict.Judge
	ids    uint64
	heard  int                  // only the first so many regions are heard
	faults map[int][]vote.Fault // by region
}

func newRegions(r *roster.Roster) *regions {
	return &regions{roster: r, log: observation.NewLog(len(r.Services)), judge: verdict.NewJudge(r), heard: len(r.Regions)}
}

// observe adds a canary of one region whose fate has just become known.
func (g *regions) observe(now time.Time, region, service int, fate vote.Reason) {
	g.ids++
	o := observation.Observation{ID: g.ids, Region: region, Service: service, Known: now, Overdue: 30 * time.Second}
	took := time.Second

	switch fate {
	case works:
		o.Outcome = probes.Delivered
		o.Latency = took
	case vote.Slow:
		took = 35 * time.Second
		o.Outcome = probes.Delivered
		o.Latency = took
	case vote.Overdue, vote.Missing:
		took = 3 * time.Second
		o.Overdue = time.Second
		o.Outcome = map[vote.Reason]probes.Outcome{vote.Overdue: probes.InFlight, vote.Missing: probes.Lost}[fate]
	case vote.NoData:
		o.Outcome = probes.Unknown
	case vote.OwnAccount:
		o.Outcome = probes.Policy
		o.Stage = probes.StageEnvelope
		o.Reply = probes.Reply{Code: 550, Enhanced: "5.7.1"}
	case vote.Unreadable:
		took = time.Minute
		o.IsScan = true
		o.Outcome = probes.Failed
		o.Stage = probes.StageRetrieve
	default:
		o.Outcome = probes.Failed
		o.Stage = probes.StageEnvelope
		o.Reply = probes.Reply{Code: 451, Enhanced: "4.3.0"}
	}

	o.Sent = now.Add(-took)
	o.Excuse = excuse.Find(excuse.Case{Observation: &o, Service: &g.roster.Services[service]})
	g.log.Put(o)
}

// observeAll adds one canary of each region on each of the first services, and returns the verdicts.
func (g *regions) observeAll(now time.Time, fates ...vote.Reason) *verdict.Result {
	for region := range g.heard {
		for service, fate := range fates {
			g.observe(now, region, service, fate)
		}
	}
	return g.result(now)
}

func (g *regions) result(now time.Time) *verdict.Result {
	states := make([]verdict.RegionState, len(g.roster.Regions))
	for region := range g.heard {
		states[region] = verdict.RegionState{Fresh: true, Faults: g.faults[region]}
	}
	g.log.Prune(now.Add(-time.Hour))
	return g.judge.Judge(now, g.log, states, nil)
}
