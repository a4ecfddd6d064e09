//go:build !race

package cluster

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// The administrator edits the file during a trouble. The alert or ticket must stay open while mail fails. Once all mail
// has been delivered, everything must be resolved, the pages must say that mail works, and the next outage must alert.
// To add a trouble or an edit, give it a row in editedTroubles or fileEdits.
//
// This plays one row: go test ./tests/cluster -all-edits -run TestNoEditKeepsAnythingOpen/plain/raise-for

var allEdits = flag.Bool("all-edits", false, "have TestNoEditKeepsAnythingOpen play each edit in each trouble")

// editedTrouble always hits c001.test, which most edits are about.
type editedTrouble struct {
	name           string
	hosts, domains int
	hasOwnServers  bool
	begin          func(b *bubble)
	endedBy        string // the edits after which nothing need be open
	usual          string // the edits that are played without -all-edits
}

func holdFirst(b *bubble) { b.Gateway.Set(mailsim.Hold, "@c001.test") }

// holdInStages holds the mail of all domains, and later only that of the first.
func holdInStages(b *bubble) {
	for i := 1; i <= 6; i++ {
		b.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(i))
	}
	time.Sleep(15 * time.Minute)
	for i := 2; i <= 6; i++ {
		b.Gateway.Release("@" + CustomerDomain(i))
	}
}

func leaveBacklog(b *bubble) {
	holdFirst(b)
	time.Sleep(15 * time.Minute)
	b.Gateway.Set(mailsim.Normal)
}

func bounceFirst(b *bubble)          { b.Gateway.Set(mailsim.Reject, "@c001.test") }
func junkOutside(b *bubble)          { b.Outside1.Set(mailsim.Junk) }
func lockOutside(b *bubble)          { b.must(b.Outside1.SetPassword("canary", "another")) }
func cutOffOutside(b *bubble)        { b.Outside1.SetDown(true) }
func hasWord(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

const unwatched = "remove-domain remove-inbound"

var editedTroubles = []editedTrouble{
	{"plain", 1, 1, false, holdFirst, unwatched, "remove-gateway replace-outside replace-mailbox remove-inbound"},
	{"staged-2", 1, 2, false, holdInStages, unwatched,
		"remove-others-gateway remove-other-domain add-outside rename-outside rename-destinations raise-for"},
	{"staged-3", 1, 3, false, holdInStages, unwatched, "remove-outside change-gateway"},
	{"staged-6", 1, 6, false, holdInStages, unwatched, "add-outside remove-domain-and-back"},
	{"backlog", 1, 1, false, leaveBacklog, unwatched, "rename-outside"},
	{"bounces", 1, 1, false, bounceFirst, unwatched, "replace-outside"},
	{"junk", 1, 1, false, junkOutside, "remove-outside replace-outside", "remove-outbound"},
	{"password", 1, 2, true, lockOutside, "replace-outside change-outside-login", "add-gateway replace-pager"},
	{"dead-mailbox", 1, 3, true, cutOffOutside, "replace-outside", "remove-domain"},
	{"3-hosts-staged-2", 3, 2, false, holdInStages, unwatched, "remove-region"},
	{"3-hosts-password", 3, 2, true, lockOutside, "replace-outside change-outside-login", "replace-outside"},
}

// fileEdits has pairs of a regular expression and its replacement. A row is left out if its first one does not match.
var fileEdits = []struct {
	name     string
	pairs    []string
	isUndone bool // ten minutes later
}{
	{"none", []string{`name: demo`, "$0\nlog: {level: info}"}, false}, // the default, but the hosts start again
	{"remove-gateway", []string{`(account: c001.*), gateway: acme`, "$1"}, false},
	{"remove-others-gateway", []string{`(account: c002.*), gateway: acme`, "$1"}, false},
	{"add-gateway", []string{`(account: c001.*\])}`, "$1, gateway: acme}"}, false},
	{"change-gateway", []string{`gateway: acme`, "gateway: zenith"}, false},
	{"change-gateway-and-back", []string{`(account: c001.*)acme`, "${1}zenith"}, true},
	{"replace-outside", []string{`\[outside-1`, "[third", `  outside-1: .*\n`, ""}, false},
	{"change-outside-login", []string{`canary@outside-1`, "spare@outside-1"}, false},
	{"rename-outside", []string{`outside-1([:,\]])`, "spare$1"}, false},
	{"add-outside", []string{`(account: c001.*)\]`, "$1, third]"}, false},
	{"remove-outside", []string{`(account: c001.*)outside-1, `, "$1"}, false},
	{"replace-mailbox", []string{`\w+@c001`, "spare@c001"}, false},
	{"remove-domain", []string{`  c001.test: .*\n(  c002)`, "$1"}, false},
	{"remove-other-domain", []string{`  c002.test: .*\n`, ""}, false},
	{"remove-domain-and-back", []string{`  c001.test: .*\n(  c002)`, "$1"}, true},
	{"remove-inbound", []string{`smtp: mail.outside-..test, `, ""}, false},
	{"remove-outbound", []string{`, imap: mail.outside-..test`, ""}, false},
	{"remove-region", []string{apSouth, ""}, false},
	{"rename-destinations", []string{`on-call([:,])`, "pager$1", `other-team([:,])`, "desk$1"}, false},
	{"replace-pager", []string{`on-call.pager`, "new.pager", `on-call([:,])`, "new$1"}, false},
	{"raise-for", []string{`alerts: {`, "alerts: {for: 30m, "}, false},
}

// These rows keep their backlog for a day, as the limits of promise 8 say. In the first, later mail has overtaken what
// went to the old mailbox. In the second, nobody reads the bounces any more.
const keptBacklogs = "backlog/replace-mailbox bounces/remove-outbound"

// Whatever is edited during a trouble, all alerts and tickets end once mail works, and the next outage alerts.
func TestNoEditKeepsAnythingOpen(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, trouble := range editedTroubles {
		for _, edit := range fileEdits {
			name, files := trouble.name+"/"+edit.name, []string{trouble.file()}
			if !regexp.MustCompile(edit.pairs[0]).MatchString(files[0]) || hasWord(keptBacklogs, name) ||
				!*allEdits && !hasWord(trouble.usual, edit.name) {
				continue
			}
			for pair := range slices.Chunk(edit.pairs, 2) {
				files[0] = regexp.MustCompile(pair[0]).ReplaceAllString(files[0], pair[1])
			}
			if edit.isUndone {
				files = append(files, trouble.file())
			}
			t.Run(name, func(t *testing.T) {
				inWorld(t, trouble.file(), func(b *bubble) { trouble.play(b, edit.name, files) })
			})
		}
	}
}

// file sends the tickets to a second pager, which shows whether they are open.
func (x editedTrouble) file() string {
	file := CustomersFile(x.domains)
	if x.hasOwnServers {
		file = ownServersFile(x.domains)
	}
	if x.hosts == 1 {
		file, _, _ = strings.Cut(file, "regions:")
	}
	return edited(withOtherTeam(file), "ticket: [", "ticket: [other-team, ", `, "tls://control-2.test", "tls://control-3.test"`, "")
}

func (x editedTrouble) play(b *bubble, edit string, files []string) {
	pager := b.Pager
	third, err := b.startServer("mail.third.test", mailsim.Relay{}, []string{"third.test"}, time.Second)
	b.must(err)
	b.DNS.SetMX("third.test", "mail.third.test")
	if x.hasOwnServers {
		b.startOwnServers(x.domains)
	}
	if x.hosts == 1 {
		b.Laptop = b.NewHost(measured)
		b.Hosts[measured] = b.Laptop
		b.must(b.Laptop.WriteConfig(x.file()))
		b.Laptop.Start()
		b.within(time.Hour, "all regions up", b.state(api.Up))
	} else {
		b.startCluster()
	}
	time.Sleep(5 * time.Minute)
	x.begin(b)
	time.Sleep(20 * time.Minute)
	b.within(2*time.Hour, "told", func() bool { return listOpen(pager, b.OtherTeam) != nil })
	hasAlert := listOpen(pager) != nil

	if strings.Contains(files[0], "new.pager") {
		pager = &pagersim.Server{}
		b.must(b.serveHTTPS("new.pager.test", pager))
	}
	for _, file := range files {
		b.putInForce(file)
		time.Sleep(10 * time.Minute)
	}
	time.Sleep(8 * time.Minute)
	if isOpen := listOpen(pager) != nil || !hasAlert && listOpen(b.OtherTeam) != nil; !isOpen && !hasWord(x.endedBy, edit) {
		b.Error("nothing is open, although the trouble goes on")
	}

	b.Outside1.SetDown(false)
	b.Outside1.Release()
	b.Gateway.Release()
	b.must(b.Outside1.SetPassword("canary", Password))
	repaired, woken := time.Now(), len(pager.Incidents())
	for calm := repaired; time.Since(calm) < 10*time.Minute; time.Sleep(2 * time.Minute) {
		if left := append(listOpen(pager, b.Pager, b.OtherTeam), b.listShownTrouble()...); left != nil {
			if calm = time.Now(); calm.Sub(repaired) > 3*time.Hour {
				b.Errorf("three hours after the repair: %q", left)
				break
			}
		}
	}
	if len(pager.Incidents()) > woken {
		b.Errorf("woken after the repair: %s", pager.Incidents()[woken].Summary)
	}
	b.wantText("/public/", "Email works.")

	woken = len(pager.Incidents())
	direction := mailsim.In
	if edit == "remove-inbound" {
		direction = mailsim.Out
	}
	for _, s := range b.Internet.servers {
		if s != b.Outside1 && s != b.Outside2 && s != third {
			s.Set(mailsim.Hold, direction)
		}
	}
	b.within(time.Hour, "the next outage's alert", func() bool { return len(pager.Incidents()) > woken })
}

// putInForce applies a file although its test messages fail.
func (b *bubble) putInForce(file string) {
	const third = "  third: {username: canary@third.test, smtp: mail.third.test, imap: mail.third.test}\n"
	b.must(b.Laptop.WriteConfig(edited(file, "domains:", third+"domains:")))
	for name, like := range map[string]string{"third": "spare", "pager": "on-call", "new": "on-call", "desk": "other-team"} {
		b.writeSecret(name, secrets[like])
	}
	if len(b.Hosts) == 1 {
		before := b.coordinator(measured)
		b.must(b.Laptop.RequestReload())
		b.within(time.Minute, "reload", func() bool { return b.coordinator(measured) != before })
		return
	}

	b.applyFrom(b.Laptop, setup.Options{Force: true})
	if !strings.Contains(file, apSouth) {
		_ = b.Hosts["ap-south"].Stop() // it says that it was removed
		delete(b.Hosts, "ap-south")
	}
}

func listOpen(pagers ...*pagersim.Server) (keys []string) {
	for _, pager := range pagers {
		for _, alert := range pager.Incidents() {
			if alert.Open() {
				keys = append(keys, alert.Key)
			}
		}
	}
	return keys
}

// listShownTrouble returns whatever keeps the pages from saying that all works.
func (b *bubble) listShownTrouble() (shown []string) {
	for region, c := range b.Coordinators() {
		status := c.Status()
		for _, s := range status.Services {
			if s.State != api.Up {
				shown = append(shown, fmt.Sprint(region, ": ", s.Name, " is ", s.State))
			}
		}
		for _, in := range status.Incidents {
			if in.Closed.IsZero() {
				shown = append(shown, region+": "+in.ID+" is open")
			} else if in.HasRecentBacklog(status.Now) {
				shown = append(shown, region+": "+in.ID+" has a backlog")
			}
		}
		if err := c.CheckAlerting(); err != nil {
			shown = append(shown, region+": "+err.Error())
		}
	}
	return shown
}
