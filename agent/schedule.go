package agent

import (
	"context"
	"sync"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/roster"
)

// runSchedule does what the evidence.Region plans until ctx ends, then waits for the submissions in progress.
func (a *Agent) runSchedule(ctx context.Context) {
	var submissions sync.WaitGroup
	for ctx.Err() == nil {
		plan, next := a.voter.step()
		for _, due := range plan.Canaries {
			a.routes[due.Route].startCanary(ctx, due.Purpose, &submissions)
		}
		a.followPlan(plan)

		select {
		case <-ctx.Done():
		case <-time.After(time.Until(next)):
		case <-a.voter.stepDue:
			wait(ctx, a.timing.Alert/100) // a backlog can deliver thousands of canaries in a second
		}
	}

	submissions.Wait()
	for _, r := range a.routes {
		r.closeSender()
	}
}

// followPlan does all of a plan but its canaries.
func (a *Agent) followPlan(plan evidence.Plan) {
	for _, service := range plan.Requests {
		a.sendRequest(service)
	}
	for _, route := range plan.Scans {
		a.routes[route].mailbox.Scan()
	}

	if plan.NeedsControls {
		trySend(a.voter.unchecked)
	}
	if plan.HasNewVote {
		a.voter.reportIfChanged()
	}
	if plan.Unpaid > 0 {
		a.countRequests("refused", plan.Unpaid)
	}
}

// startCanary sends a canary in the background, unless too many of the route's submissions hang.
func (r *route) startCanary(ctx context.Context, purpose evidence.Purpose, submissions *sync.WaitGroup) {
	if !trySend(r.slots) {
		r.agent.log.Warn("skipping a canary: too many submissions hang", "route", r.Name, "hanging", roster.SubmitsAtOnce)
		return
	}
	if purpose == evidence.Asked {
		r.agent.countRequests("honoured", 1)
	}

	submissions.Go(func() {
		defer func() { <-r.slots }()
		r.sendCanary(ctx, purpose != evidence.Scheduled)
	})
}
