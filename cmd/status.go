package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/agent/check"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

// addQueryFlags adds the flags of commands that ask a coordinator.
func addQueryFlags(cmd *cobra.Command, c *client, output *string, moreFormats ...string) {
	c.addFlags(cmd, 10*time.Second)
	outputFlag(cmd, output, append([]string{"table", "json"}, moreFormats...)...)
}

func newStatus() *cobra.Command {
	var c client
	var output string
	cmd := &cobra.Command{
		Use:   "status [DOMAIN]",
		Short: "Show the state of the domains and of the monitor's hosts",
		Long: `Shows a line for each domain, the troubled ones first, and then whatever needs attention.
With a domain it shows only that one, and what each region sees of it.
Exits 0 if all mail is working, 1 if not, and 3 if the coordinator does not answer.

With --output nagios it exits 2 (CRITICAL) while an alert is open, and 1 (WARNING) while a
ticket is, even if they have no destination. Trouble that is silenced, or too short so far
for either, is 0 (OK). Any error is 3 (UNKNOWN), and so is a host that has been unable to
judge any of the mail for five minutes, as when it is cut off from the others.
The performance data has each direction's newest delivery time, or only the slowest usual
one if there are more than 15 directions.`,
		Args: args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, domain []string) error {
			path := "api/v1/status"
			if len(domain) > 0 {
				path += "?domain=" + url.QueryEscape(domain[0])
			}

			var s api.Status
			raw, err := c.get(cmd.Context(), path, &s)
			if errors.Is(err, errNotFound) && len(domain) > 0 {
				return usageErrorf("%q is not monitored: `mailquorum status` lists the domains", domain[0])
			}
			if err != nil {
				return err
			}

			if output == "nagios" {
				code, text := judgeForNagios(s)
				line := check.NagiosLine(code, text, listDeliveryTimes(s))
				return exitError{code, writePrintable(cmd.OutOrStdout(), line+"\n")}
			}

			err = writeOutput(cmd.OutOrStdout(), output, raw, func(w io.Writer) { writeStatus(w, s, len(domain) > 0) })
			hasTrouble := slices.ContainsFunc(s.Services, func(s api.Service) bool { return s.State != api.Up })
			return cmp.Or(err, failUnless(len(s.Services) > 0 && !hasTrouble))
		},
	}

	addQueryFlags(cmd, &c, &output, "nagios")
	return cmd
}

// Limits that keep the status of many domains short.
const (
	maxRows         = 15
	maxRegionTables = 3 // domains
)

// selectDomains returns all domains if they are few. Of many, it returns the first that need
// attention, and a sentence about the others.
func selectDomains(all []api.Domain) (shown []api.Domain, rest string) {
	if len(all) <= maxRows {
		return all, ""
	}

	n := 0
	for n < maxRows && !all[n].Worst().IsHealthy() {
		n++
	}
	return all[:n], fmt.Sprintf("Not listed: %s (%s). `mailquorum status DOMAIN` shows one.\n",
		wording.Count(len(all)-n, "domain"), wording.CountDomains(all[n:]))
}

// writeStatus writes a line per domain, followed by everything that needs attention. withRegions adds what
// the regions see of healthy mail too.
func writeStatus(w io.Writer, s api.Status, withRegions bool) {
	s.Now = s.Now.In(api.LoadZone(s.Zone))
	domains := s.Domains()
	shown, rest := selectDomains(domains)
	headline, _ := wording.StatusHeadline(s, domains)

	fmt.Fprintln(w, strings.TrimSpace(headline+". "+wording.MonitorProblem(s)))
	fmt.Fprintf(w, "%s, seen by %s at %s\n", s.Cluster, s.Node, formatTime(s.Now, s.Now.Location()))
	fmt.Fprintf(w, "configuration: version %d\n\n", s.ConfigVersion)
	for _, paragraph := range wording.WaitingAlerts(s) {
		fmt.Fprintf(w, "%s\n\n", paragraph)
	}
	writeDomains(w, s, shown)
	fmt.Fprint(w, rest)

	if len(s.NotWatched) > 0 {
		fmt.Fprintf(w, "\n%s\nTo monitor it, add an account at another provider to the domain's `outside`.\n",
			strings.Join(s.NotWatched, "\n"))
	}
	if len(s.Certificates) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(s.Certificates, "\n"))
	}
	if s.Starting {
		fmt.Fprintln(w, "\nStarting. Ask again in 20 seconds.")
	}

	writeProblems(w, shown)
	for _, d := range shown[:min(len(shown), maxRegionTables)] {
		writeServiceDetails(w, s, d, withRegions)
	}
	writeOpenIncidents(w, s, domains)
	for _, in := range s.RecentBacklogs() {
		fmt.Fprintf(w, "\n%s has closed with a backlog.\nConcerns: %s\n%s\n",
			in.ID, wording.AffectedDomains(domains, in), wording.DescribeBacklog(in, s.Now))
	}
	writeTickets(w, s)
	writeSilences(w, domains, s)
	writeAnnouncements(w, domains, s)
	for _, l := range s.Orphaned {
		fmt.Fprintf(w, "\nThe alert for %s may stay open at %s, which is no longer configured. "+
			"Unless you only renamed that destination, resolve the alert there by hand.\n", l.Incident, l.Destination)
	}

	writeTroubles(w, s)
	writeRefusedConfigs(w, s.Nodes)
	writeAbsent(w, s.Nodes, s.Starting)
	writeUnwritable(w, s)
	writeRefused(w, s.Refused)
}

func writeDomains(w io.Writer, s api.Status, domains []api.Domain) {
	if len(domains) == 0 {
		return
	}

	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "DOMAIN\tSTATE\tFOR\tLAST ARRIVAL\tTOOK\tUSUALLY\tREGIONS")
	for _, d := range domains {
		worst := d.Worst()
		flow := d.Flow()
		lasted := formatLasted(s.Now, d.Since())
		if worst.State == api.Up && !worst.IsHealthy() { // Since is not that of the warning
			lasted = "-"
		}

		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			d.Name, wording.StateLabel(worst), lasted, formatAge(s.Now, flow.LastArrival),
			formatKnownLatency(flow.Latency), formatKnownLatency(flow.Usual), formatSightCounts(worst, s.Starting))
	}
	t.Flush()
}

// writeProblems says what is wrong, and whom to call. Domains that fare alike share a line.
func writeProblems(w io.Writer, domains []api.Domain) {
	var texts []string
	names := map[string][]string{}
	for _, d := range domains {
		worst := d.Worst()
		if worst.IsHealthy() {
			continue
		}

		text := wording.DomainState(d)
		if worst.State != api.Up && len(worst.Suspects) > 0 {
			text += " The problem is at " + wording.FormatProviders(worst.Suspects) + "."
		}
		switch first, _ := blame.CallFirst(worst.Suspects); {
		case !worst.IsFailing():
		case worst.OwnServer != "":
			text += " Check your own server " + worst.OwnServer + "."
		case len(worst.Suspects) > 1:
			text += " Call " + wording.NameContact(first) + " first."
		}

		if names[text] == nil {
			texts = append(texts, text)
		}
		names[text] = append(names[text], d.Name)
	}

	for _, text := range texts {
		fmt.Fprintf(w, "\n%s: %s\n", wording.And(api.Shorten(names[text], "%d more")), text)
	}
}

// writeServiceDetails shows the details of each service of a domain that is not healthy, or of all.
func writeServiceDetails(w io.Writer, s api.Status, d api.Domain, all bool) {
	for _, v := range d.Services {
		name := wording.ServiceName(v)
		if v.Account != "" {
			fmt.Fprintf(w, "\n%s: %s. This concerns the monitor's own account, but it can hide an outage.\n", name, v.Account)
		}

		if v.State == api.Recovering && v.Incident != "" {
			waits := cmp.Or(v.Waits, "waiting for the regions to confirm the recovery")
			if slices.ContainsFunc(s.Incidents, func(in api.Incident) bool { return in.ID == v.Incident && in.IsOpenElsewhere }) {
				waits = "waiting for other mail to work again"
			}
			fmt.Fprintf(w, "\n%s is working again. %s stays open, %s.\n", name, v.Incident, waits)
		} else if v.State == api.NotConfirmed && v.Waits != "" {
			fmt.Fprintf(w, "\n%s stays open, %s.\n", v.Incident, v.Waits)
		}

		delivers := v.State == api.Up || v.State == api.Recovering
		switch {
		case v.State == api.Regional: // the vote says why no alert is sent
			fmt.Fprintf(w, "\n%s:\n%s\n", name, strings.TrimRight(v.VoteTable, "\n"))
		case s.Starting:
		case all, !delivers:
			writeSights(w, s.Now, v)
		}
	}
}

func writeOpenIncidents(w io.Writer, s api.Status, domains []api.Domain) {
	var open []api.Incident
	for _, in := range s.Incidents {
		if in.State != api.IncidentClosed {
			open = append(open, s.WithRecovery(in))
		}
	}
	if len(open) == 0 {
		return
	}

	fmt.Fprintln(w)
	writeIncidents(w, open, s.Now.Location())
	for _, in := range open {
		fmt.Fprintf(w, "\n%s\nConcerns: %s\nTest messages: %s\n",
			wording.Headline(in), wording.AffectedDomains(domains, in), wording.MailSummary(in.Tally))
		if in.HasBacklog() {
			fmt.Fprintln(w, wording.DescribeBacklog(in, s.Now))
		}
	}
}

// writeTickets lists the open tickets that have no incident.
func writeTickets(w io.Writer, s api.Status) {
	for _, due := range s.Due {
		if due.Summary != "" {
			fmt.Fprintf(w, "\nOpen ticket: %s\n", due.Summary)
		}
	}
	for _, summary := range s.MonitorTickets {
		fmt.Fprintf(w, "\nOpen ticket: %s\n", summary)
	}
}

// writeSilences lists the silences and maintenance windows.
func writeSilences(w io.Writer, domains []api.Domain, s api.Status) {
	zone := s.Now.Location()
	next, later := s.NextSilences()
	for _, q := range next {
		why := ""
		if q.Text != "" {
			why = ": " + q.Text
		}

		coverage := wording.NameCoverage(domains, q)
		fmt.Fprintf(w, "\n%s of %s from %s until %s, by %s%s\nto end it early: %s\n",
			q.Kind, coverage, formatTime(q.From, zone), formatTime(q.Until, zone), q.Author, why, q.EndHint())
	}
	if later > 0 {
		fmt.Fprintf(w, "\nand %s, which --output json lists\n", wording.Count(later, "later window"))
	}
}

var sightMarks = map[api.Sight]string{
	api.SightUp:       "✓",
	api.SightDown:     "✗",
	api.SightSlow:     "!",
	api.SightImpaired: "!",
	api.SightChecking: "?",
}

// writeSights lists what each region sees of a service.
func writeSights(w io.Writer, now time.Time, s api.Service) {
	fmt.Fprintln(w, "\n"+strings.TrimSpace(wording.ServiceName(s)+": "+s.Symptom))

	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "REGION\tSEES\tFOR\tSTAGE\tLAST ARRIVAL\tREPLY")
	for _, g := range s.Regions {
		v := g.Vote
		stage := "-"
		if v.Stage != probes.StageNone {
			stage = v.Stage.Title()
		}

		sight := s.SightOf(g)
		isQualified := v.Opinion == vote.Up && sight != api.SightUp // the vote's time is not that of the sight
		if v.Reason == vote.Starting || isQualified {
			v.Since = time.Time{}
		}

		fmt.Fprintf(t, "%s\t%s %s\t%s\t%s\t%s\t%s\n",
			g.Name, cmp.Or(sightMarks[sight], "·"), wording.RegionSight(s, g), formatLasted(now, v.Since), stage,
			formatAge(now, g.LastArrival), cmp.Or(g.Reply, v.Codes(), "-"))
	}
	t.Flush()
}

// writeTroubles lists the agents' own problems, and their clues about missing mail.
func writeTroubles(w io.Writer, s api.Status) {
	before := "\n"
	for _, n := range s.Nodes {
		who := strings.Join(slices.Compact([]string{n.Region, n.Name}), ", ")
		for _, t := range n.Troubles {
			fmt.Fprintf(w, "%s%s: %s (for %s)\n", before, who, t.Text, formatLasted(s.Now, t.Since))
			before = ""
		}
		for _, clue := range n.Clues {
			fmt.Fprintf(w, "%s%s: %s (%s)\n", before, who, clue.Text, formatAge(s.Now, clue.Since))
			before = ""
		}
	}
}

// writeRefusedConfigs lists the nodes that cannot run the newest configuration.
func writeRefusedConfigs(w io.Writer, nodes []api.Node) {
	for _, n := range nodes {
		if n.ConfigRefusal != "" {
			fmt.Fprintf(w, "\n%s cannot run the newest configuration, and keeps version %d: %s\n",
				n.Name, n.ConfigVersion, n.ConfigRefusal)
		}
	}
}

// writeAbsent lists the nodes that are silent, have another roster, or share a key with another process.
func writeAbsent(w io.Writer, nodes []api.Node, starting bool) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	head := "\nNODE\tROLE\tREGION\tSTATE\tHEARD\n"
	for _, n := range nodes {
		var state string
		switch {
		case n.DuplicateKey:
			state = "its key is in use twice"
		case n.Roster != "":
			state = "has another roster, " + n.Roster
		case n.Fresh:
			continue
		case n.Joining:
			state = "has not joined yet"
		case starting:
			state = "not heard yet: this coordinator has just started"
		case n.Why != "":
			state = "silent: " + n.Why
		case n.Member:
			state = "silent, in the mesh"
		default:
			state = "silent"
		}

		heard := "not since this host last started or reloaded"
		if n.Age > 0 {
			heard = duration.Format(time.Duration(n.Age*float64(time.Second)), duration.Compact) + " ago"
		}

		fmt.Fprintf(t, "%s%s\t%s\t%s\t%s\t%s\n", head, n.Name, n.Role, n.Region, state, heard)
		head = ""
	}
	t.Flush()
}

// writeUnwritable lists the nodes that cannot write their databases.
func writeUnwritable(w io.Writer, s api.Status) {
	for _, n := range s.Nodes {
		if n.Unjournaled && n.Name != s.Node {
			fmt.Fprintf(w, "\n%s cannot write its database and works from memory\n", n.Name)
		}
	}

	if s.CatchingUp && !s.Starting {
		fmt.Fprintln(w, api.CatchingUp)
	}
	if s.NoHistory {
		fmt.Fprintln(w, "\nthis coordinator cannot read its history, so the last arrivals are unknown or old. "+
			"Its log says why")
	}
	if s.Unjournaled {
		fmt.Fprintln(w, "\nthis coordinator cannot write its database, but still detects outages and sends alerts")
	}
}

// writeRefused counts the refused messages by reason.
func writeRefused(w io.Writer, refused map[string]uint64) {
	if len(refused) == 0 {
		return
	}

	var parts []string
	for _, why := range slices.Sorted(maps.Keys(refused)) {
		parts = append(parts, fmt.Sprintf("%d %s", refused[why], why))
	}
	fmt.Fprintf(w, "\nmessages from other nodes that this coordinator has ignored since its start: %s\n",
		strings.Join(parts, ", "))
}

// formatSightCounts counts the regions by what they see of a service: "2 stuck, 1 unknown (2 must agree on an outage)".
func formatSightCounts(s api.Service, starting bool) string {
	if starting {
		return "not counted yet"
	}
	if s.N == 1 {
		return wording.CountRegions(s)
	}
	return fmt.Sprintf("%s (%d must agree on an outage)", wording.CountRegions(s), s.Quorum)
}

func formatKnownLatency(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return duration.Format(d, duration.Precise)
}

func formatLasted(now, since time.Time) string {
	return strings.TrimSuffix(formatAge(now, since), " ago")
}

// formatAge formats how long before now t was, or returns "-" if t is zero.
func formatAge(now, t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return duration.Format(max(0, now.Sub(t)), duration.Compact) + " ago"
}
