package outcomes

import (
	"mailquorum/probes"
)

// Story describes the expected outcomes under one fault.
type Story struct {
	Row  string // the situation, as the design's table of outcomes names it
	Name string // of the test
	// Configure changes the agent's configuration, where the fault is there and not in
	// a switch of the provider.
	Configure func(*settings)
	Alone     bool // the fault concerns the whole provider
	Acts      []Act
	May       []probes.Outcome // other outcomes that are allowed
	NeverDown bool             // the region may not vote down at any time
	// Not lists which kinds of provider cannot play it, and why.
	Not map[string]string
}

// Act is one step of a story. It sets a switch and ends when all its expectations are met.
type Act struct {
	Switch  string         // of the provider; "": as it is
	Outcome probes.Outcome // of a canary. InFlight: it is awaited
	Stage   probes.Stage   // where it failed
	Counter string         // a series that must have counted; its labels may be cut short
	// What it must exceed, where the next act needs spare canaries: one may time out on a busy machine.
	Beyond float64
	Votes  Votes
}

// Votes summarizes a region's votes.
type Votes string

// The summaries.
const (
	Up     Votes = "up"     // evidence against an outage
	Down   Votes = "down"   // full evidence
	Ticket Votes = "ticket" // of the account, and no evidence for an outage
	Silent Votes = "silent" // neither for nor against
)

const (
	fromMailtest = "real servers cannot be told to do this"
	askedForReal = "this machine's own resolver would be asked"
	goodIMAP     = "these servers send nothing that our parser cannot read"
)

// Series that several stories wait for.
const (
	pending = "mailquorum_canaries_pending{"
	arrived = "mailquorum_canary_latency_seconds_count"
)

// Stories lists all stories.
var Stories = []Story{
	{Row: "delivered in time", Name: "delivered", Acts: []Act{
		{Switch: "normal", Outcome: probes.Delivered, Counter: "mailquorum_canary_latency_seconds_count", Votes: Up},
		{
			Switch:  "slow",
			Outcome: probes.Delivered,
			Counter: `mailquorum_stage_duration_seconds_count{provider="mail",direction="none",stage="envelope"`,
			Votes:   Up,
		}}},

	// RFC 7686: nobody is asked.
	{Row: "dns, connect, tls failed", Name: "no such name", Configure: func(s *settings) { s.smtp = "nowhere.onion:465" },
		Acts: []Act{
			{
				Outcome: probes.Failed,
				Stage:   probes.StageResolve,
				Counter: `mailquorum_stage_failures_total{provider="mail",direction="none",stage="resolve"`,
				Votes:   Down,
			},
		}},
	{Row: "a name that only this host cannot resolve", Name: "our own resolver fails", Configure: func(s *settings) {
		s.smtp, s.resolves = "nowhere.test:465", "nowhere.test"
	},
		Not:  map[string]string{Real: askedForReal},
		Acts: []Act{{Outcome: probes.Unknown, Stage: probes.StageResolve, Votes: Silent}}},
	{Row: "dns, connect, tls failed", Name: "port closed", Alone: true, Acts: []Act{
		{
			Switch:  "smtp-down",
			Outcome: probes.Failed,
			Stage:   probes.StageConnect,
			Counter: `mailquorum_stage_failures_total{provider="mail",direction="none",stage="connect"`,
			Votes:   Down,
		},
		{Switch: "mended", Outcome: probes.Delivered, Votes: Up}}},
	{Row: "dns, connect, tls failed", Name: "server hangs", Alone: true, Acts: []Act{
		{
			Switch:  "smtp-hang",
			Outcome: probes.Failed,
			Stage:   probes.StageTLS,
			Counter: `mailquorum_stage_failures_total{provider="mail",direction="none",stage="tls"`,
			Votes:   Down,
		},
		{Switch: "mended", Outcome: probes.Delivered, Votes: Up}}},
	{Row: "dns, connect, tls failed", Name: "certificate of another name", Configure: func(s *settings) {
		s.serverName = "other.test"
	},
		Acts: []Act{
			{
				Outcome: probes.Failed,
				Stage:   probes.StageTLS,
				Counter: `mailquorum_stage_failures_total{provider="mail",direction="none",stage="tls"`,
				Votes:   Down,
			},
		}},

	// Servers then delay all logins from this address.
	{Row: "auth failed", Name: "wrong password", Configure: func(s *settings) { s.password = "has expired" }, Alone: true,
		Acts: []Act{
			{
				Outcome: probes.AuthFailed,
				Stage:   probes.StageAuth,
				Counter: `mailquorum_stage_failures_total{provider="mail",direction="none",stage="auth"`,
				Votes:   Ticket,
			},
		}},

	{Row: "4xx of the system", Name: "queue disk full", Acts: []Act{
		{
			Switch:  "answer 452 4.3.1 insufficient system storage",
			Outcome: probes.Failed,
			Stage:   probes.StageEnvelope,
			Votes:   Down,
		}}},
	{Row: "4xx throttle", Name: "throttled", Acts: []Act{
		{
			Switch:  "answer 451 4.7.500 server busy, try again later",
			Outcome: probes.Throttled,
			Stage:   probes.StageEnvelope,
			Votes:   Ticket,
		}}},
	// Those sent to confirm are not tried again.
	{Row: "greylisted", Name: "greylisted", May: []probes.Outcome{probes.Throttled}, Acts: []Act{
		{Switch: "defer", Outcome: probes.InFlight, Counter: "mailquorum_canaries_greylisted_total", Beyond: 2},
		{Switch: "normal", Outcome: probes.Delivered, Counter: "mailquorum_greylist_delay_seconds_count", Votes: Up}}},
	{Row: "greylisted", Name: "greylisted after the message", May: []probes.Outcome{probes.Throttled}, Acts: []Act{
		{Switch: "defer-data", Outcome: probes.InFlight, Counter: "mailquorum_canaries_greylisted_total", Beyond: 2},
		{Switch: "normal", Outcome: probes.Delivered, Counter: "mailquorum_greylist_delay_seconds_count", Votes: Up}}},

	{Row: "greylisted", Name: "greylisted without a word", May: []probes.Outcome{probes.Throttled}, Acts: []Act{
		{
			Switch:  "answer 451 4.3.0 Temporary failure, please try again later.",
			Outcome: probes.InFlight,
			Counter: "mailquorum_canaries_greylisted_total",
			Beyond:  2,
		},
		{Switch: "normal", Outcome: probes.Delivered, Counter: "mailquorum_greylist_delay_seconds_count", Votes: Up}}},

	{Row: "no OAuth token to be had", Name: "no token", Configure: func(s *settings) {
		s.tokensFrom = "https://nowhere.onion/token"
	},
		Acts: []Act{{Outcome: probes.Unknown, Stage: probes.StageAuth, Votes: Silent}}}, // refused tokens: probes/smtp

	{Row: "5xx policy", Name: "against a policy", Acts: []Act{
		{Switch: "reject", Outcome: probes.Policy, Stage: probes.StageEnvelope, Votes: Ticket}}},
	{Row: "5xx policy", Name: "against a policy, after the message", Acts: []Act{
		{Switch: "reject-data", Outcome: probes.Policy, Stage: probes.StageData, Votes: Ticket}}},
	{Row: "our mailbox is full (x.2.2, a bounce, or its quota)", Name: "mailbox full", Acts: []Act{
		{Switch: "answer 452 4.2.2 mailbox full", Outcome: probes.Policy, Stage: probes.StageEnvelope, Votes: Ticket}}},
	{Row: "5xx other", Name: "no such user", Configure: func(s *settings) { s.to = "nobody@" + s.domain },
		Acts: []Act{
			{
				Outcome: probes.Failed,
				Stage:   probes.StageEnvelope,
				Counter: `mailquorum_stage_failures_total{provider="mail",direction="none",stage="envelope"`,
				Votes:   Down,
			},
		}},

	{Row: "ambiguous", Name: "put off after the message, and delivered",
		Not: map[string]string{Real: fromMailtest}, Acts: []Act{
			{Switch: "defer-delivered", Outcome: probes.Delivered, Votes: Up}}},
	{Row: "ambiguous", Name: "cut off after the message, and delivered",
		Not: map[string]string{Real: fromMailtest}, Acts: []Act{
			{Switch: "cut-after-data", Outcome: probes.Delivered, Votes: Up}}},

	{Row: "accepted, in flight", Name: "in flight", Acts: []Act{
		{Switch: "hold", Outcome: probes.InFlight, Counter: "mailquorum_canaries_pending", Votes: Down},
		{Switch: "release", Outcome: probes.Delivered, Votes: Up}}},
	{Row: "late", Name: "late", Acts: []Act{
		{Switch: "late", Outcome: probes.Lost, Stage: probes.StageTransit}, // until it comes
		{Outcome: probes.Late, Stage: probes.StageTransit}}},
	{Row: "junked", Name: "junked", Acts: []Act{
		{Switch: "junk", Outcome: probes.Junked, Votes: Ticket}}},
	{Row: "in another folder", Name: "sorted into another folder", Acts: []Act{
		{Switch: "sort Trash", Outcome: probes.Delivered, Counter: arrived, Beyond: 4, Votes: Up},
		{Switch: "drop", Outcome: probes.Lost, Stage: probes.StageTransit, Votes: Down}}},
	{Row: "bounced", Name: "bounced", Acts: []Act{
		{Switch: "bounce", Outcome: probes.Bounced, Stage: probes.StageTransit, Votes: Down}}},
	{Row: "5xx policy", Name: "bounced for a blocked tenant, and rewritten",
		Not: map[string]string{Real: fromMailtest}, NeverDown: true, Acts: []Act{
			{
				Switch:  "return 550 5.7.708 Access denied, traffic not accepted from this IP",
				Outcome: probes.Policy,
				Stage:   probes.StageTransit,
				Votes:   Ticket,
			}}},
	{Row: "4xx throttle", Name: "bounced for a limit, in prose",
		Not: map[string]string{Real: fromMailtest}, NeverDown: true, Acts: []Act{
			{Switch: "over-limit", Outcome: probes.Throttled, Stage: probes.StageTransit, Votes: Ticket}}},
	{Row: "bounced", Name: "bounced for a failure, and rewritten", Not: map[string]string{Real: fromMailtest}, Acts: []Act{
		{
			Switch:  "return 554 5.3.5 Local configuration error",
			Outcome: probes.Bounced,
			Stage:   probes.StageTransit,
			Votes:   Down,
		}}},
	{Row: "lost", Name: "lost", Acts: []Act{
		{Switch: "drop", Outcome: probes.Lost, Stage: probes.StageTransit, Votes: Down}}},
	{Row: "lost", Name: "lost, and late in the end", Acts: []Act{
		{Switch: "hold", Outcome: probes.Lost, Stage: probes.StageTransit, Votes: Down},
		{Switch: "release", Outcome: probes.Late, Stage: probes.StageTransit, Votes: Up},
		{Outcome: probes.Delivered, Votes: Up}}}, // what was sent last
	{Row: "duplicated, altered", Name: "duplicated", Acts: []Act{
		{Switch: "dup", Outcome: probes.Delivered, Counter: "mailquorum_canaries_duplicated_total", Votes: Up}}},
	{Row: "duplicated, altered", Name: "altered", Acts: []Act{
		{Switch: "alter", Outcome: probes.Delivered, Counter: "mailquorum_canaries_altered_total", Votes: Up}}},
	{Row: "duplicated, altered", Name: "rewritten", Not: map[string]string{Real: fromMailtest}, Acts: []Act{
		{Switch: "rewrite", Outcome: probes.Delivered, Counter: "mailquorum_canaries_altered_total", Votes: Up}}},

	{Row: "read side failed", Name: "mailbox unreachable", Alone: true, Acts: []Act{
		{
			Switch:  "imap-down",
			Outcome: probes.InFlight,
			Counter: `mailquorum_mailbox_errors_total{mailbox="box",reason="failed"`,
			Votes:   Down,
		},
		{Switch: "mended", Outcome: probes.Delivered, Votes: Up}}},
	{Row: "read side failed", Name: "mailbox hangs", Alone: true, Acts: []Act{
		{
			Switch:  "imap-hang",
			Outcome: probes.InFlight,
			Counter: `mailquorum_mailbox_errors_total{mailbox="box",reason="failed"`,
			Votes:   Down,
		},
		{Switch: "mended", Outcome: probes.Delivered, Votes: Up}}},
	{Row: "read side failed", Name: "the inbox fails", Not: map[string]string{Real: fromMailtest}, Acts: []Act{
		{Switch: "folder inbox fails", Counter: pending, Beyond: 4, Votes: Down},
		{Switch: "mended", Outcome: probes.Delivered, Votes: Up}}},
	{Row: "read side failed", Name: "reading is throttled",
		Not: map[string]string{Real: fromMailtest}, NeverDown: true, Acts: []Act{
			{Switch: "folder inbox throttled", Counter: pending, Beyond: 4, Votes: Ticket},
			{Switch: "mended", Outcome: probes.Delivered, Votes: Up}}},
	{Row: "read side failed",
		Name: "a folder of the file is missing",
		Configure: func(s *settings) {
			s.junk = "nowhere"
		},
		Not:       map[string]string{Real: fromMailtest},
		NeverDown: true,
		May:       []probes.Outcome{probes.Delivered},
		Acts:      []Act{{Counter: `mailquorum_mailbox_errors_total{mailbox="box",reason="policy"`, Votes: Ticket}}},
	{Row: "one folder cannot be read", Name: "the junk folder fails",
		Not: map[string]string{Real: fromMailtest}, NeverDown: true, Acts: []Act{
			{Switch: "folder junk fails", Outcome: probes.Delivered, Counter: arrived, Beyond: 4, Votes: Up},
			{Switch: "junk", Counter: pending, Beyond: 4, Votes: Silent}, // for nearly twice the deadline
			{Switch: "mended", Outcome: probes.Junked, Votes: Ticket}}},
	{Row: "one folder cannot be read", Name: "the folder of sent mail fails",
		Not: map[string]string{Real: fromMailtest}, Acts: []Act{
			{Switch: "folder sent fails", Outcome: probes.Delivered, Counter: arrived, Beyond: 4, Votes: Up},
			{Switch: "drop", Outcome: probes.Lost, Stage: probes.StageTransit, Votes: Down}}},
	{Row: "we could not parse it", Name: "unknown words", Configure: func(s *settings) {
		s.gibberish = true
	}, Not: map[string]string{Real: goodIMAP},
		Acts: []Act{
			{
				Outcome: probes.InFlight,
				Counter: `mailquorum_mailbox_errors_total{mailbox="box",reason="unknown"`,
				Votes:   Silent,
			},
		}},

	{Row: "forged or foreign", Name: "forged and foreign", Configure: func(s *settings) { s.strangers = true },
		Acts: []Act{{Outcome: probes.Delivered, Counter: `mailquorum_foreign_canaries_total{mailbox="box"`, Votes: Up}}},
}
