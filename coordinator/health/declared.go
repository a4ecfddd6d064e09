package health

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/providers"
	"mailquorum/internal/wording"
)

const (
	// A declared incident opens a ticket only within declaredNewsFor of its first post. The outbox remembers a
	// resolved ticket for longer, so a notice that comes back opens no second one.
	declaredNewsFor = 3 * 24 * time.Hour
	RememberFor     = declaredNewsFor + 24*time.Hour

	declaredAtMost = 7 * 24 * time.Hour // a ticket ends then, whatever its feed says
	maxDeclared    = 3                  // tickets for one provider within a day
)

// Declaration is an incident that a provider has declared, as all of its feeds and tenants together show it.
type Declaration struct {
	api.ProviderNotice          // its title is fit for the teams of all Services
	Services           []string // that it concerns
	IsNews             bool     // no incident or silence of ours covers it
	CannotTest         bool     // the monitor cannot test some of Services
}

// declaredSubject depends only on the notice, so all coordinators and tenants derive the same.
func declaredSubject(n api.ProviderNotice) api.Subject {
	return api.NewSubject(Declared, fmt.Sprintf("%s/%.6x", n.Provider, sha256.Sum256([]byte(n.ID))))
}

// declaringProvider returns the provider in a subject of the kind Declared.
func declaringProvider(s api.Subject) string {
	provider, _, _ := strings.Cut(s.Provider(), "/")
	return provider
}

func describeEnding(s api.Subject) wording.Notification {
	if s.Kind() == Declared {
		return wording.MonitorTicketOver(Declared, providers.Title(declaringProvider(s)))
	}
	if s == api.NewSubject(Refusal, manyDestinations) {
		return wording.MonitorTicketOver(Refusal, "many destinations")
	}
	if s == api.NewSubject(NoDisk, postgresName) {
		return wording.PostgresBack()
	}
	if host, ok := strings.CutSuffix(s.Provider(), damageSuffix); ok && s.Kind() == NoDisk {
		return wording.DamagedDatabaseRemoved(host)
	}
	if host, ok := strings.CutSuffix(s.Provider(), loginSuffix); ok && s.Kind() == Credential {
		return wording.LoginCertificateRenewed(host)
	}
	return wording.MonitorTicketOver(s.Kind(), s.Provider())
}

// findDeclared finds the incidents that providers have declared. An open ticket stays while its feed cannot be read,
// and at a coordinator that has never seen its notice.
func (v View) findDeclared(now time.Time, c causes, tickets []Ticket) {
	declared := map[api.Subject]Declaration{}
	for _, d := range v.Declared {
		subject := declaredSubject(d.ProviderNotice)
		declared[subject] = d
		if d.IsNews && d.Ended.IsZero() && now.Sub(d.Posted) < declaredNewsFor {
			text := wording.IncidentDeclared(d.ProviderNotice, d.CannotTest)
			c[subject] = cause{text: text, services: d.Services, link: d.Link}
		}
	}

	for _, t := range tickets {
		subject := t.Alert.Subject
		if subject.Kind() != Declared {
			continue
		}

		d, isListed := declared[subject]
		isGone := !isListed && t.HasTrigger && v.HasReadFeeds(declaringProvider(subject))
		if !t.isOpen() || isGone || !d.Ended.IsZero() || now.Sub(t.Opened) >= declaredAtMost {
			delete(c, subject)
		} else if !c[subject].isKnown() {
			c[subject] = cause{}
		}
	}
}

// hasRoomForDeclared reports whether a subject's provider may have another ticket, beside the known ones and those that
// the changes open. So a hostile feed cannot flood anybody.
func hasRoomForDeclared(now time.Time, subject api.Subject, tickets []Ticket, changes []Change) bool {
	tickets = slices.Clip(tickets)
	for _, c := range changes {
		tickets = append(tickets, Ticket{Alert: c.Alert, Opened: c.At})
	}

	recent := 0
	for _, t := range tickets {
		isOfProvider := t.Alert.Subject.Kind() == Declared && declaringProvider(t.Alert.Subject) == declaringProvider(subject)
		if isOfProvider && now.Sub(t.Opened) < 24*time.Hour {
			recent++
		}
	}
	return recent < maxDeclared
}
