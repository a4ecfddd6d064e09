package web

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// updatesOf returns the updates that people have written about an incident.
func updatesOf(in api.Incident, all []api.Remark) []api.Remark {
	return slices.DeleteFunc(slices.Clone(all), func(r api.Remark) bool { return !in.HasID(r.Incident) })
}

// writtenUpdates returns those that are meant for the audience, oldest first.
func (a audience) writtenUpdates(in api.Incident) (list []publicUpdate) {
	for _, r := range updatesOf(in, a.updates) {
		if len(r.Services) > 0 && !slices.ContainsFunc(r.Services, a.has) {
			continue
		}

		u := publicUpdate{ID: r.ID, At: r.At, Text: a.hideOtherDomains(r.Text)}
		if r.Of != "" {
			u.Corrected = r.Made
		}
		list = append(list, u)
	}
	return list
}

var hostName = regexp.MustCompile(`[\pL\d-]+(\.[\pL\d-]+)+`)

// hideOtherDomains keeps a slip of the pen from showing one customer to another. An incident may also spread
// to a domain after its update was written.
func (a audience) hideOtherDomains(text string) string {
	if a.domain == "" {
		return text
	}

	return hostName.ReplaceAllStringFunc(text, func(host string) string {
		longest := ""
		for _, info := range a.about {
			if len(info.DomainName) > len(longest) && strings.Contains("."+strings.ToLower(host), "."+info.DomainName) {
				longest = info.DomainName
			}
		}
		if longest == "" || longest == a.domain {
			return host
		}
		return "another domain"
	})
}

var draftSubjects = []struct {
	direction roster.Direction
	text      string
}{
	{roster.Inbound, "mail from outside"},
	{roster.Outbound, "mail to outside"},
	{roster.Internal, "internal mail"},
	{"", "mail"},
}

var draftLosses = map[string]string{
	lossCertain:   "Some of our test mails were lost.",
	lossMissing:   "Some of our test mails have not arrived yet.",
	lossUnknown:   "We do not know yet whether mail is lost.",
	lossNone:      "None of our test mails was lost.",
	lossNoneKnown: "None of our test mails is known to be lost.",
}

// draftUpdate words the facts of an incident for its users. It names no domain and no party, so it suits
// each public view.
func draftUpdate(st api.Status, in api.Incident) string {
	hit := map[roster.Direction]bool{}
	for _, s := range st.Services {
		if slices.Contains(in.Services, s.Name) {
			hit[cmp.Or(s.Path, &roster.Path{}).Direction] = true
		}
	}

	var subjects []string
	for _, s := range draftSubjects {
		if hit[s.direction] {
			subjects = append(subjects, s.text)
		}
	}

	subject := cmp.Or(shortNames(subjects), "mail")
	present := " is "
	past := " was "
	if len(subjects) > 1 {
		present = " are "
		past = " were "
	}

	symptom := "delayed"
	switch {
	case in.OnlyUnreadable:
		symptom = "not readable"
	case in.Mail.Failed > in.Mail.Delayed+in.Mail.Awaited+in.Mail.Missing:
		symptom = "refused"
	}

	since := formatMinute(in.Onset, st.Now)
	loss := draftLosses[describeLoss(in)]
	if st.WithRecovery(in).State == api.IncidentOpen {
		return "Since " + since + ", " + subject + present + symptom + ". " + loss
	}
	return "From " + since + " on, " + subject + past + symptom + ". Mail flows again. " + loss
}

// formatMinute is formatTime without the seconds, and with the zone.
func formatMinute(t, now time.Time) string {
	return strings.TrimSuffix(formatTime(t, now), t.Format(":05")) + t.In(now.Location()).Format(" MST")
}

// readership is a choice of the form for updates.
type readership struct {
	Domain   string
	Services string // separated by spaces
}

// listReaderships returns the domains that an incident has hit.
func listReaderships(st api.Status, in api.Incident) (list []readership) {
	for _, s := range st.Services {
		if s.Incident != in.ID && !slices.Contains(in.Services, s.Name) {
			continue
		}

		i := slices.IndexFunc(list, func(r readership) bool { return r.Domain == s.Domain() })
		if i < 0 {
			i = len(list)
			list = append(list, readership{Domain: s.Domain()})
		}
		list[i].Services = strings.TrimSpace(list[i].Services + " " + s.Name)
	}
	return list
}
