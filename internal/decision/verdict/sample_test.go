package verdict

import (
	"reflect"
	"testing"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/vote"
	"mailquorum/probes"
)

type seen = observation.Observation

var busy = probes.Reply{Code: 451, Text: "busy"}

var descriptions = map[string]struct {
	seen seen
	want vote.Vote
}{
	"a refusal is quoted": {
		seen{Outcome: probes.Failed, Stage: probes.StageEnvelope, Reply: busy, Error: "refused"},
		vote.Vote{Reason: vote.Refused, Stage: probes.StageEnvelope, Code: 451, Reply: "451 busy"},
	},
	"a bounce is quoted with its host": {
		seen{Outcome: probes.Bounced, Reply: busy, Remote: "mx"},
		vote.Vote{Reason: vote.BouncedBack, Stage: probes.StageTransit, Code: 451, Reply: "451 busy", Remote: "mx"},
	},
	"a refusal after DATA is one, although the mail may still arrive": {
		seen{Outcome: probes.Ambiguous, Reply: busy},
		vote.Vote{Reason: vote.Refused, Stage: probes.StageData, Code: 451, Reply: "451 busy"},
	},
	"without a reply to DATA, the mail is only overdue": {
		seen{Outcome: probes.Ambiguous},
		vote.Vote{Reason: vote.Overdue, Stage: probes.StageTransit},
	},
	"a server that stops answering is unreachable": {
		seen{Outcome: probes.Failed, Stage: probes.StageEnvelope, Error: "timeout"},
		vote.Vote{Reason: vote.Unreachable, Stage: probes.StageEnvelope, Error: "timeout"},
	},
	"a server that refuses TLS is unreachable": {
		seen{Outcome: probes.Failed, Stage: probes.StageTLS, Reply: busy},
		vote.Vote{Reason: vote.Unreachable, Stage: probes.StageTLS, Code: 451},
	},
	"a timeout at the login does not look like a wrong password": {
		seen{Outcome: probes.Failed, Stage: probes.StageAuth},
		vote.Vote{Reason: vote.Unreachable, Stage: probes.StageConnect},
	},
	"a refused password has the stage auth, and is not quoted": {
		seen{Outcome: probes.AuthFailed, Stage: probes.StageEnvelope, Reply: busy},
		vote.Vote{Reason: vote.Refused, Stage: probes.StageAuth, Code: 451},
	},
	"a limit of our account is not quoted, since the page may be public": {
		seen{Outcome: probes.Throttled, Stage: probes.StageConnect, Reply: busy, Error: "refused"},
		vote.Vote{Reason: vote.Refused, Stage: probes.StageConnect, Code: 451},
	},
	"an unreadable mailbox has our error, and the time of the newest scan": {
		seen{Outcome: probes.Failed, IsScan: true, HasBadCertificate: true, Error: "expired", Known: now},
		vote.Vote{Reason: vote.Unreadable, HasBadCertificate: true, Error: "expired", Last: now},
	},
	"a mailbox that refuses the right secret is quoted": {
		seen{Outcome: probes.Failed, IsScan: true, RefusesLogin: true, Reply: probes.Reply{Text: "disabled"}},
		vote.Vote{Reason: vote.Unreadable, RefusesLogin: true, Reply: "disabled"},
	},
}

func TestHowAFailureIsDescribed(t *testing.T) {
	for rule, c := range descriptions {
		if got := Describe(&c.seen); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s:\n got %+v\nwant %+v", rule, got, c.want)
		}
	}
}
