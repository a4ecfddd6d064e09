package coordinator

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/view"
	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// This file has what sets a customer apart from another team of the operator's company. A customer cannot run the
// monitor's commands or log in to it, and must not learn of another from the name of a provider or an account.

func (nf *notifier) areCustomers() bool {
	_, areApart := nf.listCustomers()
	return areApart
}

// forCustomer takes out of an event what only the operator's staff can act on.
func forCustomer(e notify.Event) notify.Event {
	text := wording.Notification{Title: e.Title, Summary: e.Summary, Details: e.Body}.WithoutStaffAdvice()
	if e.Action == store.Trigger && e.Occasion != notify.Acknowledgement && e.Incident != "" {
		text = text.WithoutMonitorsAffairs(e.Alert.Subject.Kind())
	}
	e.SetText(text)
	return e
}

// namesakes are the providers and accounts that bear another customer's name. Each has the words that stand for it.
type namesakes map[string]string

// listRoles returns the role of each provider on any path. A domain's mail may pass one that the file gives only to others.
func listRoles(ro *roster.Roster) map[string]string {
	roles := map[string]string{}
	for _, s := range ro.Services {
		if s.Path == nil {
			roles[s.Provider] = cmp.Or(roles[s.Provider], wording.NameRole(""))
			continue
		}
		for _, p := range s.Path.Providers {
			if p.Kind != roster.DNS {
				roles[p.Name] = wording.NameRole(p.Kind)
			}
		}
	}
	return roles
}

// findNamesakes returns those that an event for an audience names.
func (nf *notifier) findNamesakes(names view.Names, e notify.Event) namesakes {
	roles := namesakes{e.Alert.Subject.Provider(): wording.NameRole("")}
	var domains []string
	for _, service := range e.Audience.Services() {
		s, _ := nf.Node.Roster.Service(service)
		domains = append(domains, domainOf(s))
		for _, r := range s.Routes { // their names have those of the accounts
			roles[nf.Contacts.Routes[r.Name].From] = wording.NameRole(roster.Outside)
			roles[nf.Contacts.Routes[r.Name].To] = wording.NameRole(roster.Outside)
		}
	}

	text := strings.ToLower(fmt.Sprint(e.Alert.Subject, e.Title, e.Summary, e.Body, e.Details))
	for name, role := range nf.roles {
		if strings.Contains(text, strings.ToLower(name)) {
			roles[name] = role
		}
	}

	for name := range roles {
		_, isProvider := providers.Find(name)
		_, isGateway := providers.FindGateway(name)
		if isProvider || isGateway || !names.IsOfStranger(name, domains) {
			delete(roles, name)
		}
	}
	return roles
}

// hideIn returns an event in which the namesakes, and the hosts and addresses below them, have given way to their roles.
func (n namesakes) hideIn(e notify.Event) notify.Event {
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(n), longestFirst) {
		pattern := regexp.MustCompile(`(?i)(^|[^\w.@])((?:[\w+]+[.@])*` + regexp.QuoteMeta(name) + `)\b`)
		hide := func(text string) string { return replaceName(pattern, text, n[name]) }

		e.Title, e.Summary, e.Body = hide(e.Title), hide(e.Summary), slices.Clone(e.Body)
		for i := range e.Body {
			e.Body[i] = hide(e.Body[i])
		}
		for key, value := range e.Details {
			if text, ok := value.(string); ok {
				e.Details[key] = hide(text)
			}
		}
		e.HidesSubject = e.HidesSubject || pattern.MatchString(string(e.Alert.Subject))
	}
	return e
}

// replaceName puts a role in place of the second group of each match. Within an ID or the name of a route, its last word
// will do.
func replaceName(pattern *regexp.Regexp, text, role string) string {
	var out strings.Builder
	end := 0
	for _, m := range pattern.FindAllStringSubmatchIndex(text, -1) {
		before := text[:m[4]]
		out.WriteString(before[end:])
		end = m[5]

		switch sentence := strings.TrimRightFunc(before, unicode.IsSpace); {
		case strings.HasSuffix(before, "/"), strings.HasSuffix(before, "-"):
			out.WriteString(role[strings.LastIndex(role, " ")+1:])
		case sentence == "", strings.HasSuffix(sentence, "."):
			out.WriteString(wording.Capitalize(role))
		default:
			out.WriteString(role)
		}
	}
	return out.String() + text[end:]
}
