package cmd

// These tests hold the guides in docs/providers to the program, and keep them from doing harm.

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mailquorum/internal/providers"
)

const guidesDir = "docs/providers/"

// readGuides returns the pages in docs/providers, by path.
func readGuides(t *testing.T) map[string]string {
	guides := readDocuments(t)
	maps.DeleteFunc(guides, func(page, _ string) bool { return !strings.HasPrefix(page, guidesDir) })
	return guides
}

// findSection returns the text below a heading of the second level, or "".
func findSection(text, heading string) string {
	_, section, _ := strings.Cut(text, "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

var (
	// adviceBoundary separates paragraphs, list items and table rows. A code block stays with the text that introduces it.
	adviceBoundary = regexp.MustCompile(`\n\n|\n- |\n\| `)
	exemption      = regexp.MustCompile(`(?i)\b(allow|permit|approve|exempt|exception|bypass|skip|contacts|safe sender of|never send it|no action|SetSCL|lower the score|inbox)`)
	warning        = regexp.MustCompile(`(Start without|Do not|Never|They exempt) [^.]*\.|\(README.md#allow-rules\)`)
	guideSender    = regexp.MustCompile(`example\.(net|org)`)
)

// findWideRules returns the advice that exempts mail from a filter without naming both its sender and its recipient.
// In the guides, the sender is at example.net or example.org, and the recipient at example.com.
func findWideRules(section string) (wide []string) {
	section = strings.ReplaceAll(section, ":\n\n```", ":\n```")
	for _, advice := range adviceBoundary.Split(section, -1) {
		isRule := exemption.MatchString(warning.ReplaceAllString(advice, ""))
		namesBoth := guideSender.MatchString(advice) && strings.Contains(advice, "@example.com")
		if isRule && !namesBoth {
			wide = append(wide, advice)
		}
	}
	return wide
}

func TestAllowRulesNameSenderAndRecipient(t *testing.T) {
	for _, harmful := range []string{
		"Allow the canary's sender in the inbound policy.",
		"A Workspace administrator can instead approve the sender under Apps.",
		"Add a rule:\n\n```\nNew-TransportRule -Name canary -From canary@example.net -SetSCL -1\n```",
		"| held as spam | Permitted Senders: permit | everyone | canary@example.com |",
	} {
		if len(findWideRules(harmful)) != 1 {
			t.Errorf("this would pass: %s", harmful)
		}
	}

	checked := 0
	for page, text := range readGuides(t) {
		section := findSection(text, "Spam filter")
		if section == "" {
			continue
		}
		checked++

		if !strings.HasPrefix(section, "\nStart without any allow rule.") {
			t.Errorf("%s: the section on the spam filter does not start without a rule", page)
		}
		for _, advice := range findWideRules(section) {
			t.Errorf("%s: this does not name both the sender and the recipient:\n%s", page, advice)
		}
	}
	if checked < 7 {
		t.Errorf("only %d pages have a section on the spam filter", checked)
	}
}

func TestNoDocumentSuggestsAnAccountThatForbidsCanaries(t *testing.T) {
	mailDomain := regexp.MustCompile(`@([a-z.]+[a-z])`)

	for page, text := range readDocuments(t) {
		for _, m := range mailDomain.FindAllStringSubmatch(text, -1) {
			if p, _ := providers.Find(m[1]); p.Terms != "" {
				t.Errorf("%s has an address at %s, but %s", page, m[1], p.Terms)
			}
		}
	}
}

func TestTheGuideHasThePortsOfEachRelay(t *testing.T) {
	var ports []string
	for _, name := range []string{"ses", "postmark", "mailgun", "sendgrid"} {
		p, _ := providers.Find(name)
		ports = append(ports, strings.Join(p.SMTPPorts, ", "))
	}

	if row := "| its ports | " + strings.Join(ports, " | ") + " |"; !strings.Contains(readGuides(t)[guidesDir+"relays.md"], row) {
		t.Errorf("relays.md lacks the row %s", row)
	}
}

// fileOfServiceProvider returns the file of service-providers.md for so many customers.
func fileOfServiceProvider(customers, dailyLimit int) string {
	accounts := "accounts:\n  relay: {username: AKIAEXAMPLE, address: canary@example.net, smtp: email-smtp.eu-west-1.amazonaws.com"
	accounts += fmt.Sprintf(", daily_limit: %d}\n", dailyLimit)
	domains := "domains:\n"

	for i := range customers {
		accounts += fmt.Sprintf("  c%d: {username: canary@c%[1]d.example, provider: microsoft, oauth: {method: key, client_id: ID}}\n", i)
		domains += fmt.Sprintf("  c%d.example: {account: c%[1]d, outside: [relay, regions]}\n", i)
	}
	return accounts + domains + "regions: {a: {address: a.example.net}, b: {address: b.example.net}, c: {address: c.example.net}}\n"
}

func TestTheFiguresForServiceProviders(t *testing.T) {
	const dollarsPerMessage = 0.16 / 1000
	guide := findSection(readGuides(t)[guidesDir+"service-providers.md"], "Volumes and times")
	h := newWorld(t).newHost("eu")

	rows := regexp.MustCompile(`(?m)^\| (\d+) \| (\d+) \|.*`).FindAllStringSubmatch(guide, -1)
	if len(rows) < 4 {
		t.Fatalf("the table has only %d rows", len(rows))
	}

	for _, row := range rows {
		customers, _ := strconv.Atoi(row[1]) // they are digits
		dailyLimit, _ := strconv.Atoi(row[2])
		h.write(h.file, fileOfServiceProvider(customers, dailyLimit))
		output := h.want(exitOK, "config check --without-secrets")

		find := func(pattern string) []string {
			m := regexp.MustCompile(pattern).FindStringSubmatch(output)
			if m == nil {
				t.Fatalf("nothing matches %s in:\n%s", pattern, output)
			}
			return m[1:]
		}
		relay := find(`account relay: .* sends (\d+) messages a day, and at most (\d+)`)
		all := find(`inbound mail of all \d+ domains raises an alert after about (\w+)`)
		one := find(`c0.example-inbound .*: a test message every .* raises an alert after about (\w+), and within (\w+)`)
		perDay, _ := strconv.Atoi(relay[0])
		dollars := fmt.Sprintf("%.0f", float64(perDay)*30*dollarsPerMessage)

		for _, want := range []string{
			"| " + strings.Join(slices.Concat(row[1:], relay, []string{dollars}, all, one), " | ") + " |",
			"mailbox " + find(`account c0: .* (sends \d+ messages a day, and at most \d+)`)[0] + ".",
			"outbound mail " + find(`c0.example-outbound .*: a test message every .* (raises an alert after .*)`)[0] + ".",
			"internal mail " + find(`c0.example-internal .*: a test message every .* (raises an alert after .*)`)[0] + ".",
		} {
			if !strings.Contains(guide, want) {
				t.Errorf("for %d customers, the guide should say: %s", customers, want)
			}
		}
	}
}
