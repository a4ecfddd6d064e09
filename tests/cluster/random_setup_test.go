//go:build !race

package cluster

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"mailquorum/tests/fake/pagersim"
)

// randomSetup is a monitor as somebody might configure it, with the default limits and times.
type randomSetup struct {
	regions []string
	network []string // those of the regions that share a network
	outside []string // the outside accounts of all domains

	// domains are the customers. The last one is not in the first file, and is added later.
	domains []hostedDomain

	teams        [][]*destination // who is woken for each team
	destinations []*destination   // those of the teams, and their fallbacks
}

// hostedDomain is a customer's domain.
type hostedDomain struct {
	name, account string
	mailboxes     string // the provider of its mailboxes: TenantDomain, or else the domain itself
	gateway       string // "" if it has none
	team          int
}

// destination is a pager or a chat room. Only one of the two fields is set.
type destination struct {
	name  string
	pager *pagersim.Server
	room  *Room

	fallback   *destination
	isRefusing bool
	hasRepeats bool // it is a room, in which a second coordinator repeats each alert after five minutes
}

func drawOne[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func drawSetup(r *rand.Rand) *randomSetup {
	s := &randomSetup{
		regions: []string{"eu-west", "us-east", "ap-south", "sa-east", "eu-north"}[:drawOne(r, 1, 3, 3, 5)],
		outside: drawOne(r, []string{"outside-1"}, []string{"outside-1", "outside-2"}, []string{"relay", "regions"}),
	}
	if n := len(s.regions); n > 1 && r.IntN(2) == 0 {
		for _, i := range r.Perm(n)[:2+r.IntN(n/2)] {
			s.network = append(s.network, s.regions[i])
		}
	}
	s.drawTeams(r)
	s.drawDomains(r)
	return s
}

// drawTeams gives each team a pager, a room or both. They have no fallback, one each, or one together.
func (s *randomSetup) drawTeams(r *rand.Rand) {
	hasFallbacks, isShared := r.IntN(4) > 0, r.IntN(3) > 0
	var fallback *destination
	for _, name := range []string{"red", "blue"}[:drawOne(r, 1, 2, 2)] {
		if hasFallbacks && (fallback == nil || !isShared) {
			fallback = s.addDestination(name+"-spare", drawOne(r, "pager", "room"), nil)
		}

		var team []*destination
		for _, kind := range drawOne(r, []string{"pager"}, []string{"room"}, []string{"pager", "room"}) {
			team = append(team, s.addDestination(name, kind, fallback))
		}
		drawOne(r, team...).isRefusing = hasFallbacks && r.IntN(2) == 0
		s.teams = append(s.teams, team)
	}
}

func (s *randomSetup) addDestination(owner, kind string, fallback *destination) *destination {
	d := &destination{name: owner + "-" + kind, fallback: fallback}
	if kind == "pager" {
		d.pager = &pagersim.Server{}
	} else {
		d.room = &Room{}
		d.hasRepeats = len(s.regions) > 1
	}
	s.destinations = append(s.destinations, d)
	return d
}

// drawDomains draws 1 to 30 domains, and the one that is added later. Small monitors are more common than large ones.
func (s *randomSetup) drawDomains(r *rand.Rand) {
	const ownServer, noGateway = "own server", ""
	hostings := drawOne(r,
		[]string{"acme"}, []string{"acme", "zenith", "nadir"}, []string{noGateway}, []string{ownServer},
		[]string{"acme", noGateway, ownServer, ownServer})

	for i := range 2 + r.IntN(drawOne(r, 4, 10, 30)) {
		d := hostedDomain{name: CustomerDomain(i + 1), account: Customer(i + 1), team: r.IntN(len(s.teams))}
		if hosting := drawOne(r, hostings...); hosting == ownServer {
			d.mailboxes = d.name
		} else {
			d.mailboxes, d.gateway = TenantDomain, hosting
		}
		s.domains = append(s.domains, d)
	}
}

// user returns the name of the domain's test mailbox on its server.
func (d hostedDomain) user() string {
	if d.mailboxes == TenantDomain {
		return d.account
	}
	return "canary"
}

func (s *randomSetup) hasRelay() bool { return s.outside[0] == "relay" }

// file returns the text of mailquorum.yaml with some of the domains. Tickets go to the world's own room.
func (s *randomSetup) file(domains []hostedDomain) string {
	var file strings.Builder
	line := func(format string, values ...any) { fmt.Fprintf(&file, format+"\n", values...) }

	line("name: demo\naccounts:")
	if s.hasRelay() {
		line("  relay: {username: canary@relay.test, smtp: mail.relay.test}")
	} else {
		for _, name := range s.outside {
			line("  %s: {username: canary@%[1]s.test, smtp: mail.%[1]s.test, imap: mail.%[1]s.test}", name)
		}
	}
	for _, d := range domains {
		line("  %s: {username: %s@%s, smtp: mail.%s, imap: mail.%[4]s}", d.account, d.user(), d.name, d.mailboxes)
	}

	line("domains:")
	for _, d := range domains {
		line("  %s: {account: %s, outside: [%s]%s%s}", d.name, d.account, strings.Join(s.outside, ", "),
			textIf(d.gateway != "", ", gateway: "+d.gateway),
			textIf(d.team > 0, ", alerts: {page: "+listNames(s.teams[d.team])+"}"))
	}

	line("destinations:\n  room: {type: slack, allow: [10.0.0.0/8]}")
	for _, d := range s.destinations {
		line("  %s: {%s}%s", d.name, d.settings(), textIf(d.isRefusing, " # refuses everything"))
	}
	line("alerts: {page: %s, ticket: [room]}", listNames(s.teams[0]))
	line("controls: [tls://control-1.test]") // two more would only cost CPU time

	if len(s.regions) == 1 {
		return file.String() + textIf(s.hasRelay(), "receiver: {name: eu-west.monitor.test}\n")
	}
	line("regions:")
	for _, region := range s.regions {
		line("  %s: {address: %[1]s.monitor.test%s}", region, textIf(slices.Contains(s.network, region), ", network: aws"))
	}
	return file.String()
}

func textIf(is bool, text string) string {
	if is {
		return text
	}
	return ""
}

func listNames(team []*destination) string {
	var names []string
	for _, d := range team {
		names = append(names, d.name)
	}
	return "[" + strings.Join(names, ", ") + "]"
}

func (d *destination) host() string { return d.name + ".test" }

func (d *destination) settings() string {
	text := "type: slack, allow: [10.0.0.0/8]"
	if d.pager != nil {
		text = fmt.Sprintf("type: pagerduty, url: %q", "https://"+d.host())
	}
	if d.fallback != nil {
		text += ", fallback: " + d.fallback.name
	}
	return text
}

// secret returns a pager's routing key, or the address of a room's webhook.
func (d *destination) secret() string {
	if d.pager != nil {
		return (strings.ReplaceAll(d.name, "-", "") + strings.Repeat("0", 32))[:32]
	}
	return "https://" + d.host() + "/hook"
}

func (d *destination) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case d.isRefusing:
		w.WriteHeader(http.StatusBadRequest)
	case d.pager != nil:
		d.pager.ServeHTTP(w, r)
	default:
		d.room.ServeHTTP(w, r)
	}
}

// receiver returns where the destination's alerts should end up.
func (d *destination) receiver() *destination {
	if d.isRefusing {
		return d.fallback
	}
	return d
}

// listAlerts returns the time and the text of all that has woken somebody here, and whether any of it lacks its resolve.
func (d *destination) listAlerts() (alerts []string, isOpen bool) {
	add := func(at time.Time, text string) { alerts = append(alerts, at.UTC().Format(time.TimeOnly)+" "+text) }
	if d.pager != nil {
		for _, a := range d.pager.Incidents() {
			add(a.Opened, a.Key+" "+a.Summary)
			isOpen = isOpen || a.Open()
		}
		return alerts, isOpen
	}

	var unrepeated []Post
	for _, p := range d.room.Posts() {
		original := slices.IndexFunc(unrepeated, func(first Post) bool {
			return d.hasRepeats && p.At.Sub(first.At) >= 5*time.Minute && p.At.Sub(first.At) < 7*time.Minute
		})
		switch status, text, _ := strings.Cut(p.Text, ": "); {
		case status == "resolved":
			isOpen = false
		case status != "critical" && status != "error", strings.HasPrefix(text, "*Reminder: "):
		case original >= 0:
			unrepeated = slices.Delete(unrepeated, original, original+1)
		default:
			add(p.At, text)
			unrepeated = append(unrepeated, p)
			isOpen = true
		}
	}
	return alerts, isOpen
}
