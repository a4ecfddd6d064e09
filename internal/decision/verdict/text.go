package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/duration"
	"mailquorum/probes"
)

// ballotWords has the words that people read for some reasons of a vote. The other reasons keep their own names.
var ballotWords = map[vote.Reason]string{
	vote.None:        "failing",
	vote.Overdue:     "not arrived",
	vote.Missing:     "not arrived",
	vote.Slow:        "late",
	vote.BouncedBack: "refused",
	vote.Unreadable:  "cannot be read",
	vote.Junked:      "in junk",
}

// Table returns each region's vote in words, for notifications and the status page. The ages are counted up to now.
func (v *Verdict) Table(now time.Time) (t vote.Table) {
	for i := range v.Ballots {
		row := v.Ballots[i].row(now)
		if v.Sender == SenderReplaced && row.Word == string(Working) {
			row.Mark, row.Word, row.Note = "·", string(NotKnown), "its test messages arrive from another domain"
		}
		t.Ballots = append(t.Ballots, row)
	}

	t.Sum = fmt.Sprintf("in trouble: %d of %d regions (need %d)", v.Down, v.N, v.Q)
	if why := v.ShortfallReason(); why != "" {
		t.Sum += ", " + why
	}
	return t
}

// AccountTable is like Table, but shows in which regions one of the monitor's own accounts is refused.
func (v *Verdict) AccountTable(now time.Time) (t vote.Table) {
	for _, b := range v.Ballots {
		row := b.row(now)
		if f := b.refusedAccount(); b.Fresh && f != nil {
			row = vote.Row{Region: row.Region, Mark: "✗", Word: vote.OwnAccount.String(), Note: f.PartName()}
			row.Age = formatAge(now, time.Unix(f.Since, 0))
		} else if b.HasRefusedAccount() {
			b.Vote = b.Account
			b.Vote.Opinion = vote.Down
			row = b.row(now)
		}
		t.Ballots = append(t.Ballots, row)
	}

	t.Sum = fmt.Sprintf("in trouble: %d of %d regions", v.Count((*Ballot).HasRefusedAccount), v.N)
	return t
}

// HasRefusedAccount reports whether one of our accounts is refused in the region.
func (b *Ballot) HasRefusedAccount() bool {
	// A mailbox that only receives bounces has no canaries, so its refusal shows only among the faults.
	isMailbox := func(f vote.Fault) bool { return f.Part == vote.PartMailbox }
	return b.Fresh && (b.Account.Reason == vote.OwnAccount || slices.ContainsFunc(b.Faults, isMailbox))
}

// refusedAccount returns the region's first fault that is about a refused account, or nil.
func (b *Ballot) refusedAccount() *vote.Fault {
	if i := slices.IndexFunc(b.Faults, vote.Fault.IsAccount); i >= 0 {
		return &b.Faults[i]
	}
	return nil
}

func (b *Ballot) row(now time.Time) vote.Row {
	age := formatAge(now, b.Vote.Since)
	note := func(mark, word, note, age string) vote.Row {
		return vote.Row{Region: b.Region.Name, Mark: mark, Word: word, Note: note, Age: age}
	}

	failure := func(mark string) vote.Row {
		return vote.Row{
			Region: b.Region.Name,
			Mark:   mark,
			Word:   cmp.Or(ballotWords[b.Vote.Reason], b.Vote.Reason.String()),
			Stage:  stageText(b.Vote.Stage),
			Code:   b.Vote.Codes(),
			Age:    age,
		}
	}

	switch opinion := b.Vote.Opinion; {
	case !b.Fresh && b.Vote.Since.IsZero():
		return note("·", "silent", "not heard lately", "")
	case !b.Fresh:
		return note("·", "silent", "", age)
	case opinion == vote.Down:
		return failure("✗")
	case opinion == vote.Up:
		return note("✓", string(Working), "", "")
	case opinion == vote.Abstain:
		return note("–", "abstains", b.abstentionText(), age)
	case b.Vote.IsSuspicious():
		return failure("?")
	case b.IsVouched, b.IsWaiting:
		return note("·", "waiting", "this domain has not had its turn yet", "")
	case b.Vote.Reason == vote.Starting:
		return note("·", "starting", "its first test message is under way", "")
	case b.Vote.Reason == vote.OwnAccount && b.Vote.Stage != probes.StageNone:
		return failure("·")
	}
	return note("·", "unsettled", b.Vote.Reason.String(), age)
}

// abstentionText says why the region abstains, with the control probes that fail or with what to check.
func (b *Ballot) abstentionText() string {
	var names []string
	for _, t := range b.Faults {
		if t.Part == vote.PartPath {
			return t.String()
		}
		if t.Part == vote.PartControl && b.Vote.Reason == vote.ControlFails {
			names = append(names, probes.Clean(t.Name))
		}
	}
	return strings.TrimSuffix(b.Vote.Reason.String()+": "+strings.Join(slices.Compact(names), ", "), ": ")
}

// ShortfallReason explains why there is no outage where the number of down votes does not explain it: "too few can tell
// (2 of 5)", "all in one failure domain". Otherwise it returns "".
func (v *Verdict) ShortfallReason() string {
	switch {
	case v.IsBlind():
		return fmt.Sprintf("too few can tell (%d of %d)", v.CanTell(), v.N)
	case v.LacksSecondNetwork():
		return "no region in another network can tell"
	case v.State != Regional || !v.IsMajority((*Ballot).IsDown):
		return ""
	case !v.IsQuorum((*Ballot).IsDown):
		return "all in one failure domain"
	}
	return "not confirmed yet"
}

// groupRegions returns each text that describe gives for some region, with the names of those regions. It skips "".
func (v *Verdict) groupRegions(describe func(*Ballot) string) (texts []string, regions map[string][]string) {
	regions = map[string][]string{}
	for _, b := range v.Ballots {
		text := describe(&b)
		if text != "" && regions[text] == nil {
			texts = append(texts, text)
		}
		regions[text] = append(regions[text], b.Region.Name)
	}
	return texts, regions
}

// TroubleSummary describes the trouble with our own accounts without server texts: "test messages
// are refused: 550 5.7.1, in 3 of 3 regions". It returns "" if all accounts work.
func (v *Verdict) TroubleSummary() string {
	texts, regions := v.groupRegions((*Ballot).accountText)
	for i, text := range texts {
		texts[i] += fmt.Sprintf(", in %d of %d regions", len(regions[text]), v.N)
	}
	return strings.Join(texts, "; ")
}

// PathSummary says which regions abstain because they cannot reach the mail servers, and what to check there.
// It returns "" if none does. listNames joins the names of regions.
func (v *Verdict) PathSummary(listNames func([]string) string) string {
	texts, regions := v.groupRegions(func(b *Ballot) string {
		if !b.Vote.Reason.IsPathFault() {
			return ""
		}
		return b.abstentionText()
	})
	for i, text := range texts {
		texts[i] = "in " + listNames(regions[text]) + ", " + text
	}
	return strings.Join(texts, "; ")
}

// accountText says how one of our accounts is refused in the region, or returns "".
func (b *Ballot) accountText() string {
	switch v := b.Account; {
	case v.Reason != vote.OwnAccount:
		return ""
	case slices.ContainsFunc(b.Faults, vote.Fault.IsFullMailbox):
		return "the test mailbox is full"
	case v.Stage == probes.StageRetrieve:
		return strings.TrimSuffix("the login to the test mailbox fails: "+v.Codes(), ": ")
	case v.Codes() != "":
		return "test messages are refused: " + v.Codes()
	}
	return "test messages are refused at " + stageText(b.Account.Stage)
}

// stageText names the step at which mail has failed, such as "submit/tls". The login has no prefix, since it can fail
// when sending or when reading.
func stageText(s probes.Stage) string {
	switch {
	case s == probes.StageNone:
		return ""
	case s < probes.StageTransit && s != probes.StageAuth:
		return "submit/" + s.String()
	}
	return s.Title()
}

func formatAge(now, then time.Time) string {
	if then.IsZero() {
		return ""
	}
	return "for " + duration.Format(now.Sub(then), duration.Compact)
}
