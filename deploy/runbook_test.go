package deploy

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/wording"
)

// TestRunbookHasASection: the runbook covers every notification, and explains every reason that a
// drawing can show.
func TestRunbookHasASection(t *testing.T) {
	b, err := os.ReadFile("RUNBOOK.md")
	if err != nil {
		t.Fatal(err)
	}
	sections, current := map[string]string{}, ""
	for line := range strings.SplitSeq(string(b), "\n") {
		if s, ok := strings.CutPrefix(line, "## "); ok {
			current = strings.ToLower(s)
			continue
		}
		sections[current] += line + "\n"
	}
	levels := []api.Level{api.LevelDegraded}
	for _, kind := range incident.Kinds() {
		levels = append(levels, kind.Level())
	}
	for _, subject := range levels {
		if !strings.Contains(sections[wording.RunbookSection(string(subject))], "\nDo") {
			t.Errorf("no section on %q that says what to do", subject)
		}
	}
	for _, kind := range health.Kinds() {
		if !strings.Contains(sections[wording.RunbookSection(string(kind))], "\nDo") {
			t.Errorf("no section on the ticket %q that says what to do", kind)
		}
	}
	for transition, section := range map[incident.TransitionKind]string{
		incident.TransitionOpened: "outage", incident.TransitionRecovering: "recovering", incident.TransitionReopened: "reopened",
		incident.TransitionClosed: "closed", incident.TransitionImpact: "outage", incident.TransitionJoined: "outage",
		incident.TransitionRaised: "degraded", incident.TransitionLowered: "degraded", incident.TransitionNamed: "whom do i call",
		incident.TransitionEased: "recovering",
	} {
		if text := sections[section]; !strings.Contains(text, "\nDo") {
			t.Errorf("no section for the transition %q that says what to do", transition)
		} else if transition != incident.TransitionOpened && string(transition) != section && !strings.Contains(text, "*"+string(transition)+"*") {
			t.Errorf("section %q does not say what %s is", section, transition)
		}
	}
	for r := vote.None + 1; !strings.HasPrefix(r.String(), "reason("); r++ {
		if table := sections["reading the table of regions"]; !strings.Contains(table, "\n| "+r.String()+" |") && !strings.Contains(table, "`"+r.String()+"`") {
			t.Errorf("the reason %q is not explained", r)
		}
	}
	for _, m := range regexp.MustCompile(`\]\(#([\w-]+)\)`).FindAllStringSubmatch(string(b), -1) {
		if _, ok := sections[strings.ReplaceAll(m[1], "-", " ")]; !ok {
			t.Errorf("a link to #%s, which is no section", m[1])
		}
	}
}
