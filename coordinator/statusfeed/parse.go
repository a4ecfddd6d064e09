package statusfeed

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/probes/message"
)

// maxItems is how many items of any list in a feed are read. Feeds list the newest first.
const maxItems = 200

var (
	errWebPage = errors.New("the address is a web page: give that of its Atom or RSS feed")
	errFormat  = errors.New("the answer is not a feed in a known format")
)

// entry is a notice as a feed has it. Nothing in it can be trusted before clean.
type entry struct {
	id, title, link string
	kind            api.NoticeKind
	posted, ended   time.Time
	isOver          bool   // ended may still be zero
	topic           string // its components and posts, which show whether it is about mail
	isOnlyShown     bool   // see api.ProviderNotice
}

// parseFeed tells the formats of public feeds apart by their content.
func parseFeed(body []byte, now time.Time) ([]entry, error) {
	body = bytes.TrimLeft(body, "\ufeff \t\r\n")
	switch {
	case bytes.HasPrefix(body, []byte("[")):
		return parseGoogle(body)
	case bytes.HasPrefix(body, []byte("{")):
		return parseStatuspage(body)
	}
	return parseAtomOrRSS(body, now)
}

// list is a JSON array of which only the first maxItems are decoded, so that a small answer cannot fill the memory.
type list[T any] []T

// UnmarshalJSON implements json.Unmarshaler. An empty array gives a list that is not nil.
func (l *list[T]) UnmarshalJSON(b []byte) error {
	d := json.NewDecoder(bytes.NewReader(b))
	first, err := d.Token()
	if err != nil || first == nil {
		return err
	}
	if first != json.Delim('[') {
		return errFormat
	}

	*l = list[T]{}
	for d.More() && len(*l) < maxItems {
		var item T
		if err := d.Decode(&item); err != nil {
			return err
		}
		*l = append(*l, item)
	}
	return nil
}

// parseTime reads the times of RFC 3339 and RFC 822. It returns zero for any other text.
func parseTime(s string) time.Time {
	if t, err := time.Parse(time.RFC3339, strings.TrimSpace(s)); err == nil {
		return t.UTC()
	}
	t, _ := message.ParseDate(s)
	return t
}

type googleIncident struct {
	ID, Created, End, URI string
	Description           string                       `json:"external_desc"`
	Impact                string                       `json:"status_impact"`
	Service               string                       `json:"service_name"`
	Products              list[struct{ Title string }] `json:"affected_products"`
	Updates               list[struct{ Created string }]
}

// parseGoogle reads the incidents.json of the Google Workspace Status Dashboard, and keeps what concerns Gmail.
func parseGoogle(body []byte) (entries []entry, err error) {
	var incidents list[googleIncident]
	if json.Unmarshal(body, &incidents) != nil {
		return nil, errFormat
	}

	for _, in := range incidents {
		isGmail := func(p struct{ Title string }) bool { return p.Title == "Gmail" }
		if in.Service != "Gmail" && !slices.ContainsFunc(in.Products, isGmail) {
			continue
		}

		e := entry{
			id:     in.ID,
			title:  googleTitle(in.Description),
			link:   in.URI,
			kind:   api.NoticeAdvisory,
			posted: parseTime(in.Created),
			ended:  parseTime(in.End),
			isOver: in.End != "",
			topic:  "Gmail",
		}
		if in.Impact == "SERVICE_DISRUPTION" || in.Impact == "SERVICE_OUTAGE" {
			e.kind = api.NoticeIncident
		}
		for _, u := range in.Updates {
			e.posted = instant.Earliest(e.posted, parseTime(u.Created))
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// googleTitle returns the first line of a description in Markdown, without a heading such as "**Summary:**".
func googleTitle(description string) string {
	for line := range strings.Lines(description) {
		line = strings.Trim(strings.ReplaceAll(line, "**", ""), "# \r\n")
		heading, rest, _ := strings.Cut(line, ":")
		if heading == "Title" || heading == "Summary" {
			line = strings.TrimSpace(rest)
		}
		if line != "" {
			return line
		}
	}
	return ""
}

type statuspageIncident struct {
	ID, Name, Status, Impact string
	Created                  string `json:"created_at"`
	Resolved                 string `json:"resolved_at"`
	Components               list[struct{ Name string }]
	Updates                  list[struct {
		Body    string
		Created string `json:"created_at"`
	}] `json:"incident_updates"`
}

// parseStatuspage reads summary.json or incidents.json of Atlassian Statuspage's Status API v2.
func parseStatuspage(body []byte) (entries []entry, err error) {
	var page struct {
		Incidents    list[statuspageIncident]
		Maintenances list[statuspageIncident] `json:"scheduled_maintenances"`
		Components   list[struct{}]
	}
	err = json.Unmarshal(body, &page)
	if err != nil || page.Incidents == nil && page.Components == nil {
		return nil, errFormat
	}

	for i, in := range slices.Concat(page.Incidents, page.Maintenances) {
		e := entry{
			id:     in.ID,
			title:  in.Name,
			link:   "/incidents/" + url.PathEscape(in.ID),
			kind:   api.NoticeIncident,
			ended:  parseTime(in.Resolved),
			isOver: in.Status == "resolved" || in.Status == "postmortem" || in.Status == "completed",
		}
		switch {
		case i >= len(page.Incidents) || in.Impact == "maintenance":
			e.kind = api.NoticeMaintenance
		case in.Impact == "none":
			e.kind = api.NoticeAdvisory
		}

		var topic []string
		for _, c := range in.Components {
			topic = append(topic, c.Name)
		}
		for _, u := range in.Updates {
			topic = append(topic, u.Body)
			e.posted = instant.Earliest(e.posted, parseTime(u.Created))
		}
		e.topic = strings.Join(topic, "\n")
		e.posted = cmp.Or(e.posted, parseTime(in.Created)) // an incident can be dated back
		entries = append(entries, e)
	}
	return entries, nil
}

// adminCenter shows a tenant's administrators the issue whose ID follows.
const adminCenter = "https://admin.microsoft.com/#/servicehealth/:/alerts/"

type microsoftIssue struct {
	ID, Title, Service, Classification, Origin string
	StartDateTime, EndDateTime                 string
	IsResolved                                 bool
	Posts                                      list[microsoftPost]
	Details                                    list[struct{ Value string }]
	ImpactDescription                          string
}

type microsoftPost struct {
	CreatedDateTime string
	Description     struct{ Content string }
}

// namesExchange reports whether the issue's service, title, impact, affected workloads or posts name Exchange.
func (issue microsoftIssue) namesExchange() bool {
	texts := []string{issue.Service, issue.Title, issue.ImpactDescription}
	for _, detail := range issue.Details {
		texts = append(texts, detail.Value)
	}
	for _, post := range issue.Posts {
		texts = append(texts, post.Description.Content)
	}
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, "Exchange") })
}

// parseMicrosoft reads a list of Graph's serviceHealthIssue, and keeps what concerns Exchange Online, and the incidents
// of the whole suite: Microsoft filed the mail outage of 22 January 2026 (MO1221364) there. The reference
// writes the values of its enumerations with both a small and a capital letter.
func parseMicrosoft(body []byte) (entries []entry, err error) {
	var answer struct{ Value list[microsoftIssue] }
	if json.Unmarshal(body, &answer) != nil || answer.Value == nil {
		return nil, errFormat
	}

	for _, issue := range answer.Value {
		isIncident := strings.EqualFold(issue.Classification, "incident") && !strings.EqualFold(issue.Origin, "customer")
		isSuiteIncident := isIncident && strings.EqualFold(issue.Service, "Microsoft 365 suite")
		if issue.Service != "Exchange Online" && !isSuiteIncident {
			continue
		}

		e := entry{
			id:     issue.ID,
			title:  issue.Title,
			link:   adminCenter + url.PathEscape(issue.ID),
			kind:   api.NoticeAdvisory,
			ended:  parseTime(issue.EndDateTime),
			isOver: issue.IsResolved,
			topic:  "Exchange Online mail",

			isOnlyShown: !issue.namesExchange(),
		}
		if isIncident {
			e.kind = api.NoticeIncident
		}
		for _, post := range issue.Posts {
			e.posted = instant.Earliest(e.posted, parseTime(post.CreatedDateTime))
		}
		e.posted = cmp.Or(e.posted, parseTime(issue.StartDateTime))
		entries = append(entries, e)
	}
	return entries, nil
}
