package main

// bug replaces the only occurrence of old in file with new. The named tests must then
// fail.
type bug struct {
	name     string
	file     string
	old, new string
	packages string // separated by spaces; flags of theirs may follow
	run      string // go test -run
}

var bugs = []bug{
	{
		name:     "the journal does not wait for the disk",
		file:     "internal/sqlite/sqlite.go",
		old:      `{"synchronous", "FULL", "2"}`,
		new:      `{"synchronous", "OFF", "0"}`,
		packages: "./internal/testing/crash",
		run:      "^TestPowerCut$",
	},
	{
		name:     "the journal waits for the disk at checkpoints only (synchronous=NORMAL)",
		file:     "internal/sqlite/sqlite.go",
		old:      `{"synchronous", "FULL", "2"}`,
		new:      `{"synchronous", "NORMAL", "1"}`,
		packages: "./internal/testing/crash",
		run:      "^TestPowerCut$",
	},
	{
		name: "quorum over the regions that are heard",
		file: "coordinator/verdict/verdict.go",
		old:  `Q: roster.QuorumSize(len(ballots)),`,
		new: `Q: func() int {
		heard := 0
		for _, b := range ballots {
			if b.Fresh {
				heard++
			}
		}
		return roster.QuorumSize(heard)
	}(),`,
		packages: "./coordinator/verdict -rapid.nofailfile",
		run:      "^TestBug10KillingMembersNeverLowersQ$|^TestMinorityNeverOpens$",
	},
	{
		name:     "an opposite decision does not supersede the page that waits",
		file:     "coordinator/store/outbox.go",
		old:      `o.State, o.Why = Superseded,`,
		new:      `o.State, o.Why = Waiting,`,
		packages: "./coordinator/store",
		run:      "^TestOppositeSupersedesWhatWaits$",
	},
	{
		name:     "a report without a valid signature is accepted",
		file:     "internal/wire/envelope.go",
		old:      `	return n, ErrSignature`,
		new:      `	return n, nil`,
		packages: "./internal/wire",
		run:      "^TestBoard",
	},
	{
		name: "the region is the one that the message names, whoever signed it",
		file: "internal/wire/envelope.go",
		old:  `	return n, ErrSignature`,
		new: `	for _, other := range r.Nodes {
		if ed25519.Verify(ed25519.PublicKey(other.Key), text, e.Sig) {
			return n, nil
		}
	}
	return n, ErrSignature`,
		packages: "./internal/wire",
		run:      "^TestBoard",
	},
	{
		name:     "a canary is lost at its deadline, without a look at the mailbox that began after it",
		file:     "agent/track.go",
		old:      `age, maybeUnread := began.Sub(`,
		new:      `age, maybeUnread := now.Sub(`,
		packages: "./agent",
		run:      "^TestMissingIsSaidOnlyAfterAScanThatBeganAfterTheDeadline$",
	},
	{
		name:     "a trigger is sent though its incident is closed",
		file:     "coordinator/notify/pipeline.go",
		old:      `	case Drop:`,
		new:      `	case Drop + 100:`,
		packages: "./coordinator/notify",
		run:      "^TestTrigger",
	},
	{
		name:     "a secret prints its value",
		file:     "internal/secret/secret.go",
		old:      `func (Secret) String() string { return hidden }`,
		new:      `func (s Secret) String() string { return s.RevealValue() }`,
		packages: "./internal/secret",
		run:      "^TestPrintsNothing$",
	},
	{
		name:     "a mail connection is read without a budget",
		file:     "probes/guard/conn.go",
		old:      `g.left.Add(-int64(n)) < 0`,
		new:      `g.left.Load() < 0`,
		packages: "./probes/guard",
		run:      "^TestBudget$",
	},
	{
		name:     "UIDVALIDITY is ignored",
		file:     "probes/imap/scan.go",
		old:      `case old != d.UIDValidity:`,
		new:      `case old != d.UIDValidity && d.UIDValidity == 0:`,
		packages: "./probes/imap",
		run:      "^TestUIDValidityChange$",
	},
	{
		name:     "the lines of a time line are not checked",
		file:     "coordinator/store/table.go",
		old:      `err != nil || crc != e.checksum()`,
		new:      `err != nil`,
		packages: "./coordinator/store",
		run:      "^TestDamagedRowsAreLeftOut$",
	},
	{
		name:     "the receipts of a second page are pruned while its incident is open",
		file:     "coordinator/store/outbox.go",
		old:      `in, ok := s.incidentOf(alert)`,
		new:      `in, ok := s.incidents.rows[s.incidentIDs[alert]]`,
		packages: "./coordinator",
		run:      "^TestALongOutageResolvesItsSecondPage$",
	},
	{
		name:     "a column changes without a step of the schema",
		file:     "agent/journal/journal.go",
		old:      `name TEXT NOT NULL, detail BLOB`,
		new:      `name TEXT NOT NULL, detail ANY`,
		packages: "./agent/journal",
		run:      "^TestStoredFiles$",
	},
	{
		name:     "an index changes without a step of the schema",
		file:     "coordinator/store/table.go",
		old:      `ON entry (closed);`,
		new:      `ON entry (closed, kind);`,
		packages: "./coordinator/store",
		run:      "^TestStoredFiles$",
	},
	{
		name:     "a writer opens a file whose schema it does not know",
		file:     "internal/sqlite/sqlite.go",
		old:      `d.schema.refuseOtherVersion(d.path); err != nil`,
		new:      `error(nil); err != nil`,
		packages: "./internal/sqlite",
		run:      "^TestAnotherVersionIsLeftUntouched$",
	},
	{
		name:     "wiring: CheckQuorum passes without a quorum",
		file:     "coordinator/coordinator.go",
		old:      `fresh < need {`,
		new:      `fresh < need-1 {`,
		packages: "./coordinator",
		run:      "^TestCheckQuorumNeedsAQuorum$",
	},
	{
		name:     "wiring: a silence holds before its start",
		file:     "coordinator/remarks.go",
		old:      ` && !now.Before(r.From)`,
		new:      ``,
		packages: "./coordinator",
		run:      "^TestMaintenanceSilencesOnlyFromItsStart$",
	},
	{
		name:     "wiring: the SLA ignores a service's maintenance",
		file:     "coordinator/reports.go",
		old:      `maintenanceSpans(c.cfg.Store, s.Name)`,
		new:      `maintenanceSpans(c.cfg.Store, "")`,
		packages: "./coordinator",
		run:      "^TestTheSLACountsMaintenanceApart$",
	},
	{
		name:     "wiring: the history takes an entry from another agent than its signer",
		file:     "coordinator/history.go",
		old:      `err == nil && signer.Name != agent.Name`,
		new:      `false`,
		packages: "./coordinator",
		run:      "^TestAnAgentCannotPassOnAnothersEntry$",
	},
	{
		name:     "wiring: the routes of a provider are not pooled",
		file:     "agent/vote.go",
		old:      `evidence.Pool(pool)`,
		new:      `_ = pool`,
		packages: "./agent",
		run:      "^TestRoutesOfAProviderAddUpTheirFailures$",
	},
	{
		name:     "wiring: failing controls excuse no failure",
		file:     "agent/vote.go",
		old:      `e.ExcuseFailures(now)`,
		new:      `_ = e`,
		packages: "./agent",
		run:      "^TestFailuresWhileControlsFailAreNoEvidence$",
	},
	{
		name:     "wiring: an agent is never starved",
		file:     "agent/vote.go",
		old:      `now.Sub(v.lastTick) > v.node.Timing.Fresh || health > maxMeshHealth`,
		new:      `health < 0`,
		packages: "./agent",
		run:      "^TestAStarvedAgentAbstains$",
	},
	{
		name:     "wiring: an agent without links still votes",
		file:     "agent/vote.go",
		old:      `health > maxMeshHealth`,
		new:      `health < 0`,
		packages: "./agent",
		run:      "^TestAnAgentWithoutLinksAbstains$",
	},
}
