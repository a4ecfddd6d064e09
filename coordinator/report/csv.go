package report

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

// WriteCSV writes rows of texts, none of which a spreadsheet reads as a formula.
func WriteCSV(w io.Writer, rows [][]string) error {
	out := csv.NewWriter(w)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = defuseFormula(cell)
		}
		out.Write(cells) // Error has the first failure
	}

	out.Flush()
	return out.Error()
}

// WriteSLAAsCSV writes a row for each month and direction of a domain: one for what its users had, which has no
// provider, and one for what each provider is charged with.
func WriteSLAAsCSV(w io.Writer, all []api.SLA) error {
	rows := [][]string{{
		"month", "domain", "direction", "provider", "uptime_percent", "down_minutes", "shared_minutes",
		"degraded_minutes", "maintenance_minutes", "unknown_minutes", "target_percent", "verdict", "credit_due",
		"test_messages", "late", "refused", "not_arrived", "lost", "incomplete", "down_in_maintenance_minutes", "maintenance_windows",
	}}
	for _, a := range all {
		m := a.Count
		counts := formatInts(m.Counted(), m.Delayed, m.Failed, m.NotArrived(), m.Lost)
		if len(a.Charges) > 0 { // they have the targets
			a.Provider, a.Promise, a.Verdict, a.Due = "", 0, "", ""
		}
		rows = append(rows, slaRow(a, a, counts))
		for _, charge := range a.Charges {
			rows = append(rows, slaRow(a, charge, make([]string, len(counts))))
		}
	}
	return WriteCSV(w, rows)
}

// slaRow returns the figures of an account, which is that of a service or one of its charges.
func slaRow(service, a api.SLA, counts []string) []string {
	var uptime, target string
	if percent, isMeasured := uptimeOf(a); isMeasured {
		uptime = strconv.FormatFloat(percent, 'f', -1, 32)
	}
	if a.Promise > 0 {
		target = fmt.Sprint(a.Promise)
	}

	month := service.From.In(api.LoadZone(service.Zone)).Format("2006-01")
	row := []string{month, service.Domain, string(service.Direction), a.Provider, uptime}
	row = append(row, formatInts(a.Down, a.Shared, a.Degraded, a.Maintenance, a.Unknown)...)
	row = append(append(row, target, a.Verdict, a.Due), counts...)

	var windows []string
	for _, w := range a.Windows {
		windows = append(windows, w.ID)
	}
	return append(row, strconv.FormatBool(service.Incomplete), strconv.Itoa(a.Excused), strings.Join(windows, " "))
}

func formatInts(numbers ...int) (cells []string) {
	for _, n := range numbers {
		cells = append(cells, strconv.Itoa(n))
	}
	return cells
}

// CanaryTable writes canaries as CSV, with the addresses, times and IDs that a provider's support
// needs. The column "purpose" is "scheduled" or "follow_up", and "set_aside" has the
// probes.Excuse of a canary that counts against nobody. "result" has the word under which the report counts it.
// "outcome" tells more: it is a probes.Outcome, or "missing" for a canary that is past its deadline and not known to be
// lost. It is "late" exactly if the result is.
type CanaryTable struct {
	csv      *csv.Writer
	incident api.Incident
	watch    Watch
}

// NewCanaryTable returns a table for an incident's canaries, and writes its header.
func NewCanaryTable(w io.Writer, in api.Incident, watch Watch) CanaryTable {
	t := CanaryTable{csv.NewWriter(w), in, watch}
	_ = t.csv.Write([]string{ // Flush returns the error
		"sent", "monitor", "route", "test_message", "server", "accepted", "queue_id",
		"outcome", "stage", "arrived", "latency_s", "reply", "error", "received", "service", "purpose",
		"domain", "direction", "sender", "recipient", "message_id", "delivered_message_id", "failed", "set_aside", "result",
	})
	return t
}

// Add writes a canary.
func (t CanaryTable) Add(c history.Row) {
	latency := ""
	if c.Outcome.HasArrived() {
		latency = fmt.Sprintf("%.3f", c.Latency.Seconds())
	}
	purpose := "scheduled"
	if c.Confirm {
		purpose = "follow_up"
	}

	outcome := c.Outcome.String()
	fate := t.watch.fateIn(t.incident, c.Service, downtime.NewCanary(c.Region, c.Canary))
	if fate == api.FateMissing || c.Outcome == probes.Lost && fate != api.FateLost {
		outcome = string(api.FateMissing)
	}
	if fate == api.FateDelayed {
		outcome = probes.Late.String()
	} else if c.Outcome == probes.Late { // it is not counted
		outcome = probes.Delivered.String()
	}

	var hops []string
	for _, h := range c.Hops {
		hops = append(hops, strings.Join(strings.Fields(formatMillis(h.At)+" "+h.By+" "+h.ID), " "))
	}

	domain, direction := t.incident.DomainOfService(c.Service)
	_ = t.csv.Write([]string{
		formatMillis(c.Sent), c.Node, c.Route, c.ID.String(), c.Server, formatMillis(c.Accepted), sanitizeCell(c.QueueID),
		outcome, c.Stage.String(), formatMillis(c.Seen), latency,
		sanitizeCell(c.Reply.String()), sanitizeCell(c.Error), sanitizeCell(strings.Join(hops, "; ")), c.Service, purpose,
		domain, string(direction), defuseFormula(c.From), defuseFormula(c.To),
		defuseFormula(c.MessageID), defuseFormula(c.ArrivedMessageID),
		strconv.FormatBool(c.HasFailed), sanitizeCell(string(c.SetAside)), wording.FateWord(fate),
	})
}

// Flush writes the buffered lines and returns the first error of any write.
func (t CanaryTable) Flush() error {
	t.csv.Flush()
	return t.csv.Error()
}

// sanitizeCell cleans a server's text. It removes tags, which would let anybody fake a delivery,
// and keeps spreadsheets from reading the text as a formula.
func sanitizeCell(s string) string {
	for _, tag := range probes.FindTags(s, 100) {
		s = strings.NewReplacer(tag, "<secret>", strings.ToUpper(tag), "<secret>").Replace(s)
	}
	return defuseFormula(s)
}

func defuseFormula(s string) string {
	if s != "" && strings.ContainsRune("=+-@", rune(s[0])) {
		return "'" + s
	}
	return s
}

func formatMillis(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}
