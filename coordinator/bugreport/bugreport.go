// Package bugreport writes the archive of `mailquorum report bug`: what the monitor saw and decided, without the names
// of whoever runs it. Only listed fields enter it: settings.go lists those of the configuration, and report.tmpl all
// others. mask.go replaces the names, also in free text.
package bugreport

import (
	"archive/zip"
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/goccy/go-yaml"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/roster"
)

// Facts is what a coordinator knows about the time from From until Status.Now. It still has all names.
type Facts struct {
	From          time.Time
	Status        api.Status
	File          *config.File     // the one that runs now
	Changes       []time.Time      // when the configuration changed
	Services      []roster.Service // also those of earlier configurations, the newest first
	Regions       []Region         // also those of earlier configurations
	Incidents     []api.Incident
	Notifications []Notification
	Silences      []api.Remark // with the maintenance
	People        []string     // the authors of all remarks

	// ReadMessages passes each test message to a function, and returns how many were damaged.
	ReadMessages func(func(history.Row)) (damaged int, err error)
}

// Region says how much of a region's data the coordinator has.
type Region struct {
	Name      string
	IsMissing bool      // its newest test messages could not be fetched
	Copied    time.Time // when they last were; zero: not since the coordinator started
}

// Notification is an alert, a ticket or the end of one, with the attempts to send it.
type Notification struct {
	Job      store.Job
	Event    notify.Event
	Receipts []store.Receipt
}

// maxMessages limits the time that a report takes, and the memory for its placeholders.
const maxMessages = 30_000

//go:embed report.tmpl
var layout string

// report is the data of the templates.
type report struct {
	Facts
	Settings    string            // as YAML, with placeholders
	Tallies     map[string]*tally // by kind of mail, region and result, with placeholders
	HasMessages map[string]bool   // by region
	Damaged     int
	Replies     map[string]string // the distinct replies and errors, with placeholders, by their words

	IsHistoryUnreadable bool

	masker    *masker
	templates *template.Template
	mailOf    map[string]string // the service of each route
}

// tally counts the test messages that fared alike.
type tally struct {
	Count       int
	First, Last time.Time
	Slowest     time.Duration
}

// Build returns a ZIP archive of text files. If the history cannot be read, the archive says so. The error wraps
// api.ErrInvalid if there are too many test messages.
func Build(facts Facts) ([]byte, error) {
	r := &report{
		Facts:       facts,
		Tallies:     map[string]*tally{},
		HasMessages: map[string]bool{},
		Replies:     map[string]string{},
		masker:      newMasker(),
		mailOf:      map[string]string{},
	}
	r.templates = template.Must(template.New("").Funcs(r.templateFuncs()).Parse(layout))

	r.learnServices()
	settings, err := yaml.Marshal(r.masker.section(reflect.ValueOf(r.File).Elem()))
	if err != nil {
		return nil, fmt.Errorf("encoding the configuration: %w", err)
	}
	r.Settings = string(settings)
	r.learnOtherNames()

	// The messages come first, because the other files count them and quote their names. The list of the
	// replies comes last, because the other files add to it.
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	files := []string{"messages.txt", "incidents.txt", "alerts.txt", "configuration.yaml", "README.txt", api.RepliesFile}
	for _, name := range files {
		w, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: r.Status.Now.UTC()})
		if err == nil {
			err = r.templates.ExecuteTemplate(w, name, r)
		}
		if err == nil && name == "messages.txt" {
			err = r.writeMessages(w)
		}
		if err != nil {
			return nil, err
		}
	}

	err = archive.Close()
	return out.Bytes(), err
}

// learnServices gives placeholders to the regions, domains, providers and routes. A direction of mail keeps
// its ending, as in domain-1-inbound.
func (r *report) learnServices() {
	m := r.masker
	for _, region := range r.Regions {
		m.name("region", region.Name)
	}

	for _, s := range r.Services {
		if s.Path != nil {
			m.placeholders[s.Name] = m.ownName("domain", s.Path.Domain) + "-" + string(s.Path.Direction)
			for _, p := range s.Path.Providers {
				m.ownName("provider", p.Name)
			}
		}
		m.ownName("provider", s.Provider)

		for _, route := range s.Routes {
			m.name("route", route.Name)
			r.mailOf[route.Name] = s.Name

			// Only the route still knows the name of an account that was removed.
			for _, separator := range []string{"-from-", "-to-"} {
				_, account, _ := strings.Cut(route.Name, separator)
				m.name("account", account)
			}
		}
	}
}

// learnOtherNames gives placeholders to the remaining names that a free text may have.
func (r *report) learnOtherNames() {
	m := r.masker
	m.name("name", r.Status.Cluster)
	for _, word := range strings.Fields(strings.Join(r.People, " ")) {
		m.ownName("name", word)
	}

	for _, s := range r.File.Services {
		for _, route := range s.Variants {
			m.name("route", route.Name)
			m.name("account", route.To)
		}
	}

	controls := slices.Clone(r.File.Controls)
	for _, region := range r.Regions {
		controls = append(controls, cmp.Or(r.File.Regions[region.Name], &config.Region{}).Controls...)
	}
	for _, url := range controls {
		_, target, _ := strings.Cut(url, "://")
		m.name("control", config.NameFrom(target))
	}

	for _, n := range r.Notifications {
		for _, receipt := range n.Receipts {
			m.name("destination", receipt.Destination)
		}
	}
}

// writeMessages writes the test messages one by one, and counts them.
func (r *report) writeMessages(w io.Writer) (err error) {
	count := 0
	damaged, readErr := r.ReadMessages(func(row history.Row) {
		if count++; count <= maxMessages && err == nil {
			r.countMessage(row)
			err = r.templates.ExecuteTemplate(w, "message", row)
		}
	})
	if count > maxMessages {
		return fmt.Errorf("%w: that time has %d test messages, and a report holds %d: choose a shorter time",
			api.ErrInvalid, count, maxMessages)
	}

	r.Damaged = damaged
	r.IsHistoryUnreadable = readErr != nil
	return err
}

func (r *report) countMessage(row history.Row) {
	key := r.describeMessage(row)
	if r.Tallies[key] == nil {
		r.Tallies[key] = &tally{First: row.Sent}
	}

	t := r.Tallies[key]
	t.Count++
	t.Last = row.Sent
	t.Slowest = max(t.Slowest, row.Latency)
	r.HasMessages[row.Region] = true
}

// describeMessage says which mail a test message is, which region sent it, and how that region judged it.
func (r *report) describeMessage(row history.Row) string {
	service := cmp.Or(r.mailOf[row.Route], row.Service)
	mail := r.masker.name("route", service)
	if row.IsContent {
		mail += " with a PDF"
	} else if service != row.Service {
		mail += " past the gateway"
	}

	result := row.Outcome.Label()
	if row.IsScan {
		result = "the mailbox could not be read"
	}
	if row.HasFailed {
		result += ", COUNTED AS A FAILURE"
	}
	if row.SetAside != "" {
		result += ", SET ASIDE because " + excuse.Describe(row.SetAside)
	}
	return fmt.Sprintf("%s, %s: %s", mail, r.masker.name("region", row.Region), result)
}

// numbers matches what differs between two replies that say the same: times, and the numbers of placeholders.
var numbers = regexp.MustCompile(`\d+`)

// maskReply replaces the names in a server's reply or in an error, and lists it among the Replies.
func (r *report) maskReply(text string) string {
	text = r.masker.text(text)
	if words := numbers.ReplaceAllString(text, ""); words != "" && r.Replies[words] == "" {
		r.Replies[words] = text
	}
	return text
}

// ownEvents are the lines of a timeline that the monitor has worded. The others quote people.
var ownEvents = []api.EventKind{
	api.EventOpened, api.EventLasting, api.EventJoined, api.EventNamed, api.EventRaised, api.EventEased,
	api.EventLowered, api.EventImpact, api.EventRecovering, api.EventReopened, api.EventClosed,
}

// ownTickets are the tickets without an incident whose summary quotes neither a person nor a provider's notice.
var ownTickets = []api.SubjectKind{
	health.NoVote, health.NoLink, health.NoDisk, health.SlowHost, health.ClosedPort, health.NoListener,
	health.OldConfig, health.DuplicateKey, health.Credential, health.Refusal, health.MissedOutage, health.Backlog,
}

func (r *report) templateFuncs() template.FuncMap {
	m := r.masker
	return template.FuncMap{
		"name":     m.name,
		"ownName":  m.ownName,
		"text":     m.text,
		"reply":    r.maskReply,
		"describe": r.describeMessage,

		"subject":  func(s api.Subject) string { return string(s.Kind()) + "/" + m.name("name", s.Provider()) },
		"time":     func(t time.Time) string { return t.UTC().Format(time.DateTime) },
		"duration": func(d time.Duration) time.Duration { return d.Round(time.Millisecond) },
		"lines":    func(s string) []string { return strings.FieldsFunc(s, func(r rune) bool { return r == '\n' }) },

		"isAccepted": func(receipt store.Receipt) bool { return receipt.State == store.Sent },
		"isOwnEvent": func(e api.Event) bool { return slices.Contains(ownEvents, e.What) },
		"hasOwnSummary": func(s api.Subject) bool {
			return incident.IsKind(s.Kind()) || slices.Contains(ownTickets, s.Kind())
		},
	}
}
