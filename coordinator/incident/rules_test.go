package incident

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// TestRules plays the pages in testdata. drawing_test.go has their legend.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) { datadriven.RunTest(t, path, runCase) })
}

// command is the first line of a case.
type command struct {
	settings
	only, show, find, questions []string
}

func parseCommand(t *testing.T, d *datadriven.TestData) command {
	c := command{settings: defaults}
	targets := map[string]any{
		"step": &c.step, "for": &c.alertAfter, "slow": &c.slow,
		"regions": &c.regions, "networks": &c.networks, "joining": &c.joining,
	}
	if d.Cmd == "play" {
		targets["only"], targets["show"], targets["find"] = &c.only, &c.show, &c.find
	}

	for _, arg := range d.CmdArgs {
		switch {
		case targets[arg.Key] != nil:
			d.ScanArgs(t, arg.Key, targets[arg.Key])
		case len(arg.Vals) == 0 && d.Cmd != "play":
			c.questions = append(c.questions, arg.Key)
		default:
			d.Fatalf(t, "unknown argument %q", arg.Key)
		}
	}

	known := strings.Fields("quiet ticket wakes resolves " +
		"opened lasting joined named raised lowered eased scope recovering reopened closed")
	for _, word := range c.only {
		if !slices.Contains(known, word) && !IsKind(api.SubjectKind(word)) {
			d.Fatalf(t, "unknown kind, subject or effect %q", word)
		}
	}
	return c
}

func runCase(t *testing.T, d *datadriven.TestData) string {
	c := parseCommand(t, d)
	w := newWorld(t, c.settings, d.Input)

	var lines []string
	switch d.Cmd {
	case "play":
		w.playUntil(w.columns - 1)
		lines = w.listTransitions(c)
	case "ask":
		w.playUntil(w.columns - 1)
		lines = []string{w.answerAll(c.questions)}
	case "watch":
		last := strings.Repeat(" | -", len(c.questions))[len(" | "):]
		for column := range w.columns {
			w.playUntil(column)
			if answer := w.answerAll(c.questions); answer != last {
				lines, last = append(lines, formatTime(w.timeOf(column))+" "+answer), answer
			}
		}
	default:
		d.Fatalf(t, "unknown command %q", d.Cmd)
	}
	return cmp.Or(strings.Join(lines, "\n"), "nothing")
}

func (w *world) listTransitions(c command) (lines []string) {
	for _, n := range w.transitions {
		words := []string{string(n.Subject.Kind()), string(n.Kind), describeEffect(n)}
		if c.only != nil && !slices.ContainsFunc(words, func(word string) bool { return slices.Contains(c.only, word) }) {
			continue
		}

		parts := []string{w.describeTransition(n)}
		for _, path := range c.show {
			parts = append(parts, w.formatField(reflect.ValueOf(n), path))
		}
		for _, phrase := range c.find {
			if strings.Contains(fmt.Sprint(n.Text, n.Message), phrase) {
				parts = append(parts, phrase)
			}
		}
		lines = append(lines, strings.Join(parts, " | "))
	}
	return lines
}

func (w *world) describeTransition(n Transition) string {
	text := formatTime(n.At)
	if kind := n.Subject.Kind(); kind != api.SubjectDelivery {
		text += " " + string(kind)
	}
	if n.Epoch != 1 {
		text += fmt.Sprintf(" #%d", n.Epoch)
	}
	text += " " + string(n.Kind)
	if effect := describeEffect(n); effect != "" {
		text += ", " + effect
	}
	if n.Waking != nil || n.Reason != "" {
		text += fmt.Sprintf(" for %s: %s", w.formatField(reflect.ValueOf(n), "Waking"), n.Reason)
	}
	return text
}

// describeEffect returns whom a transition reaches. More than one word would be a bug.
func describeEffect(n Transition) string {
	var words []string
	if n.Early {
		words = append(words, "quiet")
	}
	if n.OpensTicket() {
		words = append(words, "ticket")
	}
	if n.IsAlert && n.Kind == TransitionClosed {
		words = append(words, "resolves")
	} else if n.IsAlert {
		words = append(words, "wakes")
	}
	return strings.Join(words, " ")
}

func (w *world) answerAll(questions []string) string {
	var answers []string
	for _, question := range questions {
		topic, path, _ := strings.Cut(question, ".")
		answers = append(answers, w.formatField(reflect.ValueOf(w.answer(topic)), path))
	}
	return strings.Join(answers, " | ")
}

// answer returns what the machine says about a topic. A question is a topic, followed by the names of fields, such as
// "incident.Impacts.Regions". Asking for the facts behind a text keeps the cases independent of its wording.
func (w *world) answer(topic string) any {
	m := w.machine
	switch topic {
	case "incident":
		return m.Current()
	case "counters":
		return m.Counters()
	case "waiting":
		return m.WaitingReason()
	case "unconfirmed":
		return m.HasUnconfirmedAlert()
	case "facts":
		return m.deliveryFacts(nil)
	case "further": // the facts for an alert that is not the incident's first
		return m.deliveryFacts(m.Current().OnFurtherAlerts)
	case "setup":
		return m.setupFaults(m.result.Verdicts)
	case "suppressing":
		return m.IsSuppressing(api.SubjectRoute)
	case "spots":
		return m.ListBlindSpots()
	case "untestable":
		return m.untestable(m.result.Verdicts)
	}
	if !slices.Contains(w.labels, topic) {
		w.Fatalf("unknown topic %q", topic)
	}

	var s struct {
		State                                api.State
		DueLevel                             api.Level
		Suspects                             []roster.Provider
		IsDown, LacksEvidence, HasBlindAlert bool
		WorksAsUsual                         bool
	}
	name := nameService(topic)
	s.State, _ = m.ServiceState(name)
	s.DueLevel, s.WorksAsUsual = m.DueLevel(name), m.WorksAsUsual(name)
	_, s.LacksEvidence = m.LacksEvidence(name)
	s.Suspects, s.IsDown, s.HasBlindAlert = m.Suspects(name), m.IsDown(name), m.HasBlindAlert(name)
	return s
}

// formatField follows a path of field names, through each element of a list. It writes "-" for a zero value.
func (w *world) formatField(v reflect.Value, path string) string {
	switch v = reflect.Indirect(v); {
	case !v.IsValid(), path == "" && v.IsZero():
		return "-"
	case v.Kind() == reflect.Slice:
		var items []string
		for _, item := range v.Seq2() {
			items = append(items, w.formatField(item, path))
		}
		return cmp.Or(strings.Join(items, ", "), "-")
	case path == "":
		return w.formatValue(v.Interface())
	}

	name, rest, _ := strings.Cut(path, ".")
	if !v.FieldByName(name).IsValid() {
		w.Fatalf("%s has no field %q", v.Type(), name)
	}
	return w.formatField(v.FieldByName(name), rest)
}

func (w *world) formatValue(value any) string {
	switch v := value.(type) {
	case bool:
		return "yes"
	case time.Time:
		return formatTime(v)
	case time.Duration:
		return formatTime(start.Add(v))
	case roster.Provider:
		return v.Name
	case wording.MailFault:
		return w.formatValue(v.MailFlow)
	case wording.MailFlow:
		return w.formatValue(strings.TrimSuffix(v.Domain+"-"+string(v.Direction), "-"))
	case api.Suspicion:
		suspects := strings.ReplaceAll(w.formatField(reflect.ValueOf(v), "Suspects"), ", ", "+")
		return fmt.Sprintf("%s %s..%s %s", w.formatValue(v.Service), formatTime(v.From), formatTime(v.To), suspects)
	}

	text := fmt.Sprint(value)
	for i, s := range w.roster.Services {
		text = strings.ReplaceAll(text, s.Name, w.labels[i])
	}
	return text
}

// formatTime returns the minutes since the start, with the seconds if there are any: "3", "3:15".
func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	seconds := int(t.Sub(start).Seconds())
	return strings.TrimSuffix(fmt.Sprintf("%d:%02d", seconds/60, seconds%60), ":00")
}
