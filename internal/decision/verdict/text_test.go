package verdict

import (
	"strings"
	"testing"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

var (
	failedControl = vote.Fault{Part: vote.PartControl, Name: "dns"}
	closedPorts   = vote.Fault{Part: vote.PartPath, Name: "ports closed", Reason: "check the firewall"}
	lockedMailbox = vote.Fault{Part: vote.PartMailbox, Name: "bounces", Since: start.Unix()}
	fullMailbox   = vote.Fault{Part: vote.PartMailbox, Hint: probes.HintOfFullMailbox}
)

func newBallot(opinion vote.Opinion, reason vote.Reason, stage probes.Stage, faults ...vote.Fault) Ballot {
	return Ballot{Fresh: true, Vote: vote.Vote{Opinion: opinion, Reason: reason, Stage: stage}, Faults: faults}
}

func newAbstention(reason vote.Reason, faults ...vote.Fault) Ballot {
	return newBallot(vote.Abstain, reason, probes.StageNone, faults...)
}

func newRefusedAccount(stage probes.Stage, code int, faults ...vote.Fault) Ballot {
	return Ballot{Fresh: true, Account: vote.Vote{Reason: vote.OwnAccount, Stage: stage, Code: code}, Faults: faults}
}

func newVerdictOf(ballots ...Ballot) *Verdict {
	for i := range ballots {
		ballots[i].Region = roster.Region{Name: string(letters[i])}
	}
	return &Verdict{N: len(ballots), Ballots: ballots}
}

func squeezeSpaces(line string) string { return strings.Join(strings.Fields(line), " ") }

func TestTheRowOfEachVote(t *testing.T) {
	for want, b := range map[string]Ballot{
		"· silent not heard lately": {},
		"· silent for 1h":           {Vote: vote.Vote{Since: start}},

		"✗ unreachable submit/tls":  newBallot(vote.Down, vote.Unreachable, probes.StageTLS),
		"✗ cannot be read retrieve": newBallot(vote.Down, vote.Unreadable, probes.StageRetrieve),
		"✗ in junk":                 newBallot(vote.Down, vote.Junked, probes.StageNone),
		"? late delivery":           newBallot(vote.Unsettled, vote.Slow, probes.StageTransit),
		"· own account auth":        newBallot(vote.Unsettled, vote.OwnAccount, probes.StageAuth),
		"· unsettled own account":   newBallot(vote.Unsettled, vote.OwnAccount, probes.StageNone),
		"· unsettled no data":       newBallot(vote.Unsettled, vote.NoData, probes.StageTransit),

		"· starting its first test message is under way": newBallot(vote.Unsettled, vote.Starting, probes.StageNone),
		"· waiting this domain has not had its turn yet": {Fresh: true, IsVouched: true},

		"– abstains bad clock":                        newAbstention(vote.BadClock, failedControl),
		"– abstains control probe failed: dns":        newAbstention(vote.ControlFails, failedControl, lockedMailbox),
		"– abstains ports closed: check the firewall": newAbstention(vote.PortsClosed, closedPorts),
	} {
		if got := squeezeSpaces(newVerdictOf(b).Table(now).Lines()[0]); got != "a "+want {
			t.Errorf("row = %q, want %q", got, "a "+want)
		}
	}
}

func TestTheTableSaysWhyThereIsNoOutage(t *testing.T) {
	const want = "in trouble: 0 of 3 regions (need 2), too few can tell (0 of 3)"
	if got := newWorld(3).judge(1).Verdicts[0].Table(now).Sum; got != want {
		t.Errorf("sum without any mail = %q, want %q", got, want)
	}
}

func TestTheTableOfRefusedAccounts(t *testing.T) {
	v := newVerdictOf(
		newRefusedAccount(probes.StageAuth, 535),
		newBallot(vote.Up, vote.None, probes.StageNone, lockedMailbox),
		newBallot(vote.Up, vote.None, probes.StageNone, failedControl),
		Ballot{Faults: []vote.Fault{lockedMailbox}},
	)

	const want = `a ✗ own account auth 535
b ✗ own account mailbox bounces for 1h
c ✓ working
d · silent not heard lately
in trouble: 2 of 4 regions`
	if got := joinEach(v.AccountTable(now).Lines(), "\n", squeezeSpaces); got != want {
		t.Errorf("table:\n%s\nwant:\n%s", got, want)
	}
}

func TestTheSummaryOfRefusedAccounts(t *testing.T) {
	for want, b := range map[string]Ballot{
		"test messages are refused: 550":           newRefusedAccount(probes.StageData, 550),
		"test messages are refused at auth":        newRefusedAccount(probes.StageAuth, 0),
		"the login to the test mailbox fails":      newRefusedAccount(probes.StageRetrieve, 0),
		"the login to the test mailbox fails: 401": newRefusedAccount(probes.StageRetrieve, 401),
		"the test mailbox is full":                 newRefusedAccount(probes.StageTransit, 552, fullMailbox),
	} {
		want += ", in 2 of 3 regions"
		if got := newVerdictOf(b, Ballot{Fresh: true}, b).TroubleSummary(); got != want {
			t.Errorf("summary = %q, want %q", got, want)
		}
	}
}

func TestTheSummaryOfRegionsThatReachNoServer(t *testing.T) {
	walledIn := newAbstention(vote.PortsClosed, closedPorts)
	v := newVerdictOf(walledIn, newAbstention(vote.BadClock), walledIn, newAbstention(vote.BadResolver))

	const want = "in a and c, ports closed: check the firewall; in d, bad resolver"
	if got := v.PathSummary(func(names []string) string { return strings.Join(names, " and ") }); got != want {
		t.Errorf("summary = %q, want %q", got, want)
	}
}
