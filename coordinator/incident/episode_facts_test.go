package incident

import (
	"reflect"
	"testing"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/probes"
)

var (
	wrongPassword = probes.Reply{Code: 535, Enhanced: "5.7.8", Text: "Authentication failed"}
	overLimit     = probes.Reply{Code: 450, Enhanced: "4.7.1", Text: "Too many messages"}
	blockedUser   = probes.Reply{Code: 550, Enhanced: "5.1.8", Text: "Access denied, bad outbound sender"}
)

// refusedAt returns the ballot of a region whose newest canary on a route was refused because of our account.
func refusedAt(stage probes.Stage, route string, reply probes.Reply) verdict.Ballot {
	refusal := vote.Vote{Reason: vote.OwnAccount, Stage: stage, Routes: []string{route}, AccountReply: reply}
	return verdict.Ballot{Vote: refusal, Account: refusal}
}

func bouncedBy(host string, reply probes.Reply) verdict.Ballot {
	b := refusedAt(probes.StageTransit, "from-post", reply)
	b.Account.Remote = host
	return b
}

// reporting returns the ballot of a region that reports a fault.
func reporting(part vote.Part, name, reason string) verdict.Ballot {
	return verdict.Ballot{Faults: []vote.Fault{{Part: part, Name: name, Reason: reason, Hint: "the region's advice"}}}
}

// askRefusals returns a field of each refusal that a ticket lists, given the first regions' ballots on inbound mail.
func askRefusals(t *testing.T, field string, ballots ...verdict.Ballot) string {
	w := newWorld(t, defaults, "in .")
	v := newVerdict(w.roster, nameService("in"), func(string) (b verdict.Ballot) {
		if len(ballots) > 0 {
			b, ballots = ballots[0], ballots[1:]
		}
		b.Fresh = true
		return b
	})
	return w.formatField(reflect.ValueOf(w.machine.refusals([]*verdict.Verdict{v})), field)
}

func TestWhatATicketSaysOfARefusal(t *testing.T) {
	const address = "Account.Address"
	sendLimit := probes.Reply{Code: 550, Text: "Mail send limit exceeded"}
	afterOtherFault := reporting(vote.PartControl, "dns", "")
	afterOtherFault.Faults = append(afterOtherFault.Faults, vote.Fault{Part: vote.PartMailbox, Name: "box2"})

	for _, c := range []struct {
		name        string
		ballot      verdict.Ballot
		field, want string
	}{
		{"sending is about the sender", refusedAt(probes.StageAuth, "from-post", overLimit), address, "us@post.test"},
		{"reading is about the mailbox", refusedAt(probes.StageRetrieve, "from-post", overLimit), address, "box1@d1.test"},
		{"a route's fault is about its sender", reporting(vote.PartRoute, "from-web", ""), address, "us@web.test"},
		{"a host's fault is about no account", afterOtherFault, address, "box2@d1.test"},

		{"any reply to a login refuses it", refusedAt(probes.StageAuth, "from-post", overLimit), "IsLogin", "yes"},
		{"a later reply may say so", refusedAt(probes.StageEnvelope, "from-post", wrongPassword), "IsLogin", "yes"},
		{"a limit does not", refusedAt(probes.StageEnvelope, "from-post", overLimit), "IsLogin", "-"},
		{"the sender's bounce follows a working login", bouncedBy("out.post.test", wrongPassword), "IsLogin", "-"},
		{"a later hop never sees our login", bouncedBy("mx.gate.test", wrongPassword), "IsLogin", "-"},

		{"the sender's bounce is a bounce too", bouncedBy("out.post.test", overLimit), "IsBounce", "yes"},
		{"a refused submission is not", refusedAt(probes.StageData, "from-post", overLimit), "IsBounce", "-"},
		{"a nameless server has no owner", bouncedBy("", overLimit), "Bouncer.Name", "-"},
		{"an unknown host is named", bouncedBy("mx.else.test", overLimit), "Remote", "mx.else.test"},
		{"a known host's owner is named", bouncedBy("mx.gate.test", overLimit), "Bouncer", "gate"},

		{"the sender's limit is our account's", bouncedBy("out.post.test", overLimit), "Hint", probes.HintOfSendingLimit},
		{"a later hop's limit need not be", bouncedBy("mx.gate.test", overLimit), "Hint", "-"},
		{"it is if the reply says so", bouncedBy("mx.gate.test", sendLimit), "Hint", probes.HintOfSendingLimit},
		{"a known block is explained", bouncedBy("mx.box.test", blockedUser), "Hint", probes.HintOfRestrictedUser},
		{"a wrong password needs no advice", reporting(vote.PartRoute, "from-post", "535 5.7.8"), "Hint", "-"},
		{"a refused token does", reporting(vote.PartRoute, "from-web", "535 5.7.8"), "Hint", "the region's advice"},
		{"so does another refusal", reporting(vote.PartRoute, "from-post", "554"), "Hint", "the region's advice"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := askRefusals(t, c.field, c.ballot); got != c.want {
				t.Errorf("%s of the refusal = %q, want %q", c.field, got, c.want)
			}
		})
	}
}

func TestATicketListsEachRefusalOnce(t *testing.T) {
	sending := func(reply string) verdict.Ballot { return reporting(vote.PartRoute, "from-post", reply) }
	reading := func(reply string) verdict.Ballot { return reporting(vote.PartMailbox, "post", reply) }

	for _, c := range []struct {
		name    string
		a, b    verdict.Ballot
		replies string
	}{
		{"two regions cannot send", sending("550"), sending("554"), "550"},
		{"two regions cannot read", reading("NO"), reading("BAD"), "NO"},
		{"two accounts are listed apart", sending("550"), reporting(vote.PartRoute, "from-web", "554"), "550, 554"},
		{"so is a bounce", sending("550"), bouncedBy("mx.gate.test", probes.Reply{Code: 554}), "550, 554"},
		{"so is a login, which comes first", sending("550"), sending("535"), "535, 550"},
		{"people know the replies of SMTP best", reading("NO"), sending("550"), "550"},
		{"the order does not matter for that", sending("550"), reading("NO"), "550"},
		{"any reply is better than none", sending(""), reading("NO"), "NO"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := askRefusals(t, "Reply", c.a, c.b); got != c.replies {
				t.Errorf("replies that the ticket quotes = %q, want %q", got, c.replies)
			}
		})
	}
}
