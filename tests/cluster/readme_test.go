//go:build !race

package cluster

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// readFirstSetup returns the README's first file with the names of the simulated hosts, and the time within which the
// README says that it alerts.
func readFirstSetup(t *testing.T) (file string, alertsWithin time.Duration) {
	readme, err := os.ReadFile("../../README.md")
	found := regexp.MustCompile("(?s)```yaml\n(.+?)```.*, and within (\\w+)").FindStringSubmatch(string(readme))
	if found == nil {
		t.Fatalf("the README has no file, or no time for its alert (%v)", err)
	}
	if alertsWithin, err = time.ParseDuration(found[2]); err != nil {
		t.Fatal(err)
	}

	return strings.NewReplacer(
		"mail.example.com", "mail.tenant.test",
		"example.com", Domain,
		"example.org", "outside-1.test",

		// The simulated network has only private addresses, and no UDP.
		"type: slack", "type: slack, allow: [10.0.0.0/8]",
		"dns://1.1.1.1", "tls://control-1.test",
		"dns://9.9.9.9", "tls://control-2.test",
		"dns://208.67.222.222", "tls://control-3.test",
	).Replace(found[1]), alertsWithin
}

// The README's first setup has one host, two mailboxes and a chat room.
func TestTheFirstSetupOfTheReadmeReportsAnOutage(t *testing.T) {
	file, alertsWithin := readFirstSetup(t)
	inWorld(t, file, func(b *bubble) {
		b.startUnproven(file)
		time.Sleep(15 * time.Minute)
		if posts := b.Room.Messages(); len(posts) > 0 {
			b.Fatalf("while mail works, the room has got %q", posts)
		}

		b.Gateway.Set(mailsim.Hold)
		b.within(alertsWithin, "the alert", func() bool { return len(b.findPosts(alertMark)) > 0 })
		time.Sleep(10 * time.Minute)

		b.Gateway.Set(mailsim.Normal)
		b.Gateway.Release(mailsim.In)
		b.Gateway.Release(mailsim.Out)
		b.within(10*time.Minute, "the resolve", func() bool { return len(b.findPosts(resolveMark)) > 0 })
		time.Sleep(10 * time.Minute)

		b.Log(strings.Join(b.Room.Messages(), "\n\n"))
		alerts, resolves := b.findPosts(alertMark), b.findPosts(resolveMark)
		if len(alerts) != 1 || len(resolves) != 1 || !strings.Contains(alerts[0].Text, "Mimecast") {
			b.Errorf("the room has %d alerts and %d resolves, want one of each, and Mimecast named", len(alerts), len(resolves))
		}
	})
}

// The README quotes the whole alert of its setup with three regions, one paragraph for each line. Only the times may differ.
func TestTheAlertOfTheReadme(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	var quoted []string
	for _, line := range regexp.MustCompile(`(?m)^> (.+(?:\n> .+)*)`).FindAllStringSubmatch(string(readme), -1) {
		quoted = append(quoted, strings.Trim(strings.ReplaceAll(line[1], "\n> ", " "), "*"))
	}
	if words := len(strings.Fields(strings.Join(quoted, " "))); words >= 90 {
		t.Errorf("the alert of a plain stop has %d words", words)
	}

	// The first message may lack a direction or a region, which a later one then has.
	varying := regexp.MustCompile(`\d\d:\d\d|\d+ minutes|^.*?: \*|( \((update|repeated).*\))?\*|\n(A second host sends|This was first raised|<).*`)
	names := strings.NewReplacer(Domain, "example.com", "tenant.test", "example.com", "outside-1.test", "example.org")
	isQuoted := func(message string) bool {
		return varying.ReplaceAllString(strings.TrimSpace(names.Replace(message)), "") == varying.ReplaceAllString(strings.Join(quoted, "\n"), "")
	}

	file, _ := readFirstSetup(t)
	file += File[strings.Index(File, "regions:"):]
	inWorld(t, file, func(b *bubble) {
		b.startUnproven(file)
		time.Sleep(15 * time.Minute)
		b.Gateway.Set(mailsim.Hold)
		time.Sleep(15 * time.Minute)
		if !slices.ContainsFunc(b.Room.Messages(), isQuoted) {
			b.Errorf("the README quotes %q, but the room has got %q", quoted, b.Room.Messages())
		}
	})
}
