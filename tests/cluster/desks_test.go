//go:build !race

package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
)

// desks are the destinations that the customers of a service provider have for themselves. Each is named after its
// customer and its kind, as in c001-chat. They accept everything, and keep each request's body.
type desks struct {
	*bubble
	mu    sync.Mutex
	posts map[string][]Post // by name
}

// deskKinds has the line in the file for each kind of desk. %s is the desk's name.
var deskKinds = map[string]string{
	"chat":   "{type: slack, allow: [10.0.0.0/8]}",
	"teams":  "{type: teams, allow: [10.0.0.0/8]}",
	"hook":   "{type: webhook, allow: [10.0.0.0/8]}",
	"pager":  `{type: pagerduty, url: "https://desk.test"}`,
	"alerts": `{type: alertmanager, urls: ["https://desk.test/%s"], allow: [10.0.0.0/8]}`,
	"mail":   "{type: mail, to: spare@outside-1.test}",
}

// withoutNumber returns the kind of one of several like desks, such as chat2.
func withoutNumber(kind string) string { return strings.TrimRight(kind, "0123456789") }

func deskOf(customer int, kind string) string { return Customer(customer) + "-" + kind }

// withDesks gives a customer of a CustomersFile some desks. The provider's own pager and room still hear of it.
func withDesks(file string, customer int, kinds ...string) string {
	var names, lines string
	for _, kind := range kinds {
		name := deskOf(customer, kind)
		names += ", " + name
		lines += fmt.Sprintf("  %s: %s\n", name, strings.ReplaceAll(deskKinds[withoutNumber(kind)], "%s", name))
	}

	account := "account: " + Customer(customer)
	alerts := fmt.Sprintf("alerts: {page: [on-call, room%s], ticket: [room%[1]s], repeat: 10m}, ", names)
	return edited(file, account, alerts+account, "destinations:\n", "destinations:\n"+lines)
}

// desksFile is providerFile with links.
func desksFile(n int) string {
	return edited(providerFile(n), "destinations:\n", `http: {url: "https://monitor.test"}
links: {grafana: "https://grafana.test/d/mail"}
destinations:
`)
}

var deskName = regexp.MustCompile(`c\d{3}-[a-z]+\d*`)

// openDesks serves the desks of a file, and writes it with their secrets on a host.
func (b *bubble) openDesks(file string, h *Host) *desks {
	d := &desks{bubble: b, posts: map[string][]Post{}}
	b.must(b.serveHTTPS("desk.test", b.answerLate(d)))
	b.writeDesks(file, h)
	return d
}

func (b *bubble) writeDesks(file string, h *Host) {
	b.must(h.WriteConfig(file))
	for _, name := range deskName.FindAllString(file, -1) {
		switch _, kind, _ := strings.Cut(name, "-"); withoutNumber(kind) {
		case "chat", "teams", "hook":
			b.must(h.WriteSecret(config.SecretsDir, name, secret.New("https://desk.test/"+name)))
		case "pager":
			b.must(h.WriteSecret(config.SecretsDir, name, secret.New(name+strings.Repeat("Z", 32-len(name)))))
		}
	}
}

// atDesks runs a tale on one host.
func atDesks(t *testing.T, file string, tale func(d *desks)) {
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) {
		d := b.openDesks(file, b.NewHost(measured))
		b.startAlone(file)
		tale(d)
	})
}

func (d *desks) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var event struct {
		Key string `json:"routing_key"`
	}
	_ = json.Unmarshal(body, &event) // only a pager gets one

	d.mu.Lock()
	defer d.mu.Unlock()
	name := deskName.FindString(r.URL.Path + event.Key)
	d.posts[name] = append(d.posts[name], Post{At: time.Now(), Text: string(body)})
	w.WriteHeader(http.StatusAccepted)
	io.WriteString(w, `{"status": "success"}`)
}

// find returns the requests to a desk that match a pattern, oldest first.
func (d *desks) find(desk, pattern string) []Post {
	d.mu.Lock()
	defer d.mu.Unlock()
	matches := regexp.MustCompile(pattern).MatchString
	return slices.DeleteFunc(slices.Clone(d.posts[desk]), func(p Post) bool { return !matches(p.Text) })
}

// await waits until a desk has got n requests that match a pattern, and returns the last of them.
func (d *desks) await(limit time.Duration, desk string, n int, pattern string) Post {
	d.Helper()
	for end := time.Now().Add(limit); len(d.find(desk, pattern)) < n; time.Sleep(5 * time.Second) {
		if time.Now().After(end) {
			d.Fatalf("after %v, %s has not got %q %d times:\n%s", limit, desk, pattern, n, d.describe(desk))
		}
	}
	return d.find(desk, pattern)[n-1]
}

func (d *desks) want(desk string, n int, pattern string) {
	d.Helper()
	if got := len(d.find(desk, pattern)); got != n {
		d.Errorf("%s has got %q %d times, want %d:\n%s", desk, pattern, got, n, d.describe(desk))
	}
}

func (d *desks) describe(desk string) (text string) {
	for _, p := range d.find(desk, "") {
		text += p.At.UTC().Format(time.TimeOnly) + " " + p.Text + "\n"
	}
	return text
}

// The patterns of a chat room's messages. A second host's copy is no new alert.
const (
	newOutage   = `"footer":"critical".*Outage: [^(]*?\\n|Outage: [^(]*?\\n.*"footer":"critical"`
	endOfOutage = `Resolved: c\d+\.test`
)

var (
	anyCustomer    = regexp.MustCompile(`(?i)\bc\d{3}\b`)
	countOfDomains = regexp.MustCompile(`(?i)\b(\d+|two|three|other|more|all|both) (\w+ )?domains|\d+ (more|other) domain`)
	forStaff       = regexp.MustCompile(`mailquorum [a-z]+|secrets/|(?i:runbook)|on-call|your team|monitor\.test/|grafana`)
)

// wantNothingOfOthers reads all that the desks have got, which must tell of no other customer, and have nothing that is
// meant for the provider's staff. marks returns further words by which a customer is known.
func (d *desks) wantNothingOfOthers(marks map[string][]string) {
	d.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()

	for desk, posts := range d.posts {
		own, _, _ := strings.Cut(desk, "-")
		for _, p := range posts {
			found := slices.Concat(countOfDomains.FindAllString(p.Text, -1), forStaff.FindAllString(p.Text, -1))
			for _, name := range anyCustomer.FindAllString(p.Text, -1) {
				if !strings.EqualFold(name, own) {
					found = append(found, name)
				}
			}
			for customer, words := range marks {
				for _, word := range words {
					if customer != own && strings.Contains(p.Text, word) {
						found = append(found, word)
					}
				}
			}
			if found != nil {
				d.Errorf("%s learns of %q: %s", desk, found, p.Text)
			}
		}
	}
}

func (d *desks) say(r api.Remark) {
	d.Helper()
	r.Author = "ann"
	_, err := d.coordinator(measured).AddRemark(r)
	d.must(err)
}

func servicesOfCustomer(i int) []string {
	domain := CustomerDomain(i)
	return []string{domain + "-inbound", domain + "-outbound", domain + "-internal"}
}

// wantNothingOpen checks that the last message to a webhook about each incident is a resolve.
func (d *desks) wantNothingOpen(hook string) {
	groupKey := regexp.MustCompile(`"groupKey":"([^"]*)"`)
	last := map[string]string{}
	for _, p := range d.find(hook, "") {
		last[groupKey.FindStringSubmatch(p.Text)[1]] = p.Text
	}
	for key, text := range last {
		if strings.Contains(text, `"status":"firing"`) && !regexp.MustCompile(`/(backlog|silence)/`).MatchString(key) {
			d.Errorf("%s is left with the open alert %s: %s", hook, key, text)
		}
	}
}
