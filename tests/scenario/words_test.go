//go:build !race

package scenario

import (
	"fmt"
	"strings"
	"testing"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/testing/golden"
	"mailquorum/internal/wording"
)

const threeRegions = "regions eu-west@aws us-east@gcp ap-south@azure\n"

// Each story gives one kind of message. Its golden file has all that the person on call reads of it.
func TestWhatThePersonOnCallReads(t *testing.T) {
	for name, story := range map[string]string{
		"held":            "09:00-09:10 all:gateway hold",
		"held-bypass":     "bypass\n09:00-09:10 all:gateway hold",
		"twelve-domains":  "domains 12\n09:00-09:10 all:gateway hold\nexpect text 12 domains: inbound and outbound mail has recovered at closed outage",
		"joined":          "09:00-09:30 all:inbound bounce 554 5.7.1\n09:05-09:30 all:outbound hold\n09:20-09:25 all:internal fail connect",
		"slow-then-down":  "09:00-09:25 all:inbound late after 70s upto 80s\n09:25-09:35 all:inbound bounce 554 5.7.1",
		"comes-back":      "09:00-09:05 all:inbound hold\n09:30-09:35 all:inbound hold",
		"unreadable":      "09:00-09:10 all unreadable connect",
		"single-route":    "route\n09:00-09:10 all fail data 451 4.3.0",
		"regional":        "09:00-09:30 eu-west fail connect",
		"route":           "outside 2\n09:00-09:20 all:~outside-1 hold",
		"relay-down":      "outside 2\n09:00-09:20 all:~from-outside-1 fail connect",
		"only-relay-down": "09:00-09:20 all:relay fail connect",
		"junk":            "outside 2\n09:00-09:20 all:outbound junk",
		"content":         "09:00-10:00 all:content drop",
		"mailbox":         "mailboxes 3\n09:00-09:40 all:mailbox3 bounce 550 5.1.1",
		"mailbox-deleted": "mailboxes 3\n09:00-10:00 all:mailbox3 bounce 550 5.1.1\n09:13-10:00 all:mailbox3 unreadable auth\nexpect 1 tickets",
		"password":        "09:00-09:20 all:internal,all:outbound fail auth 535 5.7.8\n09:00-09:20 all unreadable auth",
		"unconfirmed":     "09:00-09:30 us-east,ap-south stopped\n09:05-09:30 all:inbound hold",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := parse(t, name, threeRegions+"domain example.com mimecast tenant.example\n"+story+"\nuntil 11:00")
			s.File.Providers = map[string]*config.Provider{"mimecast": {Support: "+1 555 0100, account C1234"}}

			r := s.Run()
			if err := r.Err(); err != nil {
				t.Error(err)
			}
			golden.Check(t, name+".txt", "# "+strings.ReplaceAll(story, "\n", "\n# ")+"\n"+transcribe(r))
		})
	}
}

// transcribe returns each line of the timelines, and the notification that goes with it, if any.
func transcribe(r *Result) string {
	var b strings.Builder
	for _, s := range r.Said {
		fmt.Fprintf(&b, "\n%s %s, %s: %s\n", r.clock(s.At), s.Subject.Kind(), s.Kind, s.Text)

		isSilent := s.Early || s.Kind == incident.TransitionImpact || s.Kind == incident.TransitionRecovering || s.Kind == incident.TransitionReopened
		if !isSilent {
			fmt.Fprintf(&b, "  | %s\n", strings.ReplaceAll(s.Message.String(), "\n", "\n  | "))
		}
	}
	return b.String()
}

func TestLongNamesKeepTheLimits(t *testing.T) {
	long := strings.Repeat("a-rather-long-name-", 3)
	for _, domains := range []int{1, 2, 7} {
		story := fmt.Sprintf("%sdomain %s1.example %[2]s2 %[2]s3\ndomains %d\n", threeRegions, long[:31], domains) +
			"09:00-09:20 all:gateway hold\n09:04-09:20 all:internal fail connect\n10:00-10:20 all fail auth 535 5.7.8\nuntil 10:40\nexpect lasting outage by 09:10"
		if err := parse(t, "long", story).Run().Err(); err != nil {
			t.Errorf("%d domains: %v", domains, err)
		}
	}
}

func TestBadWordsAreFound(t *testing.T) {
	for summary, want := range map[string]string{
		"Mail is stuck. Call Acme.":                          "",
		"Mail is stuck.":                                     "whom to call",
		strings.Repeat("Mail is stuck. ", 7) + "Call Acme.":  "whom to call",
		"Call Acme." + strings.Repeat(" Mail is stuck.", 11): "too long",
		"No canary arrives. Call Acme.":                      "the word canary",
	} {
		n := incident.Transition{Subject: "delivery/acme", State: api.IncidentOpen, Text: "Mail stops."}
		n.Message = wording.Notification{Title: "Outage", Summary: summary}
		if got := checkWords(Said{Transition: n}, Said{}); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", summary, got, want)
		}
	}
}
