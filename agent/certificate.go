package agent

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/probes"
)

// expiringKey names selfCheck.expiring in the journal. If a restart forgot it, a certificate would seem renewed until
// the next connection to its server.
const expiringKey = "selfcheck/expiring"

// expiringCertificate is a mail server's certificate that expires soon (see probes.TLSFacts), or has expired since.
type expiringCertificate struct {
	Host       string    `json:"host"`
	NotAfter   time.Time `json:"notAfter"`
	IsOfIssuer bool      `json:"isOfIssuer,omitempty"`
	Noticed    time.Time `json:"noticed"`
	Renewed    time.Time `json:"renewed,omitzero"` // since when every connection has shown a later one
}

// renewalWait is for how long every connection must show a later certificate before the expiring one is forgotten.
// Several servers can answer for one name, and perhaps only some of them were renewed.
const renewalWait = 4 * time.Hour

// update returns what is known after one more connection to the server. seen is the certificate of that connection,
// whose NotAfter is zero unless it expires soon. A result without NotAfter means that none does.
func (known expiringCertificate) update(
	now time.Time, seen expiringCertificate, wait time.Duration,
) expiringCertificate {
	isExpiring := !seen.NotAfter.IsZero()
	switch {
	case known.NotAfter.IsZero() && !isExpiring:
	case known.NotAfter.IsZero(), isExpiring && seen.NotAfter.Before(known.NotAfter):
		return seen
	case seen.NotAfter.Equal(known.NotAfter):
		known.Renewed = time.Time{}
	case seen.Host != known.Host && now.Before(known.NotAfter): // another MX server says nothing about the known one
	case known.Renewed.IsZero():
		known.Renewed = now
	case now.Sub(known.Renewed) >= wait:
		return seen
	}
	return known
}

// recordCertificate takes the facts of a connection to a server, which are zero if there was no handshake.
func (s *selfCheck) recordCertificate(to *server, tls probes.TLSFacts) {
	if !tls.Verified {
		return
	}
	now := time.Now()
	seen := expiringCertificate{Host: to.Host, NotAfter: tls.Expiring, IsOfIssuer: tls.IsIssuerExpiring, Noticed: now}
	if to.IsDomain {
		seen.Host = cmp.Or(tls.ServerName, to.Host)
	}

	s.mu.Lock()
	known := s.expiring[to.String()]
	next := known.update(now, seen, s.timing.Scale(renewalWait))
	if next == known {
		s.mu.Unlock()
		return
	}

	delete(s.expiring, to.String())
	if !next.NotAfter.IsZero() {
		s.expiring[to.String()] = next
	}
	expiring := maps.Clone(s.expiring)
	s.mu.Unlock()
	s.journal.saveJSON(expiringKey, expiring)
}

// listCertificateFaults returns one fault for each host whose certificate expires soon, the earliest first.
func (s *selfCheck) listCertificateFaults() []vote.Fault {
	s.mu.Lock()
	defer s.mu.Unlock()

	byHost := map[string]vote.Fault{}
	for _, to := range s.servers {
		c, isExpiring := s.expiring[to.String()]
		host := strings.ToLower(c.Host)
		other, hasOtherPort := byHost[host]
		if !isExpiring || hasOtherPort && other.NotAfter <= c.NotAfter.Unix() {
			continue
		}

		reason := probes.ExpiryWarning(net.JoinHostPort(host, to.Port), c.NotAfter, c.IsOfIssuer)
		if !c.Renewed.IsZero() {
			reason += ". A newer one has been seen, and this warning ends once it has been the only one for four hours"
		}
		byHost[host] = vote.Fault{
			Part:     vote.PartCertificate,
			Name:     host,
			Reason:   reason,
			Since:    c.Noticed.Unix(),
			NotAfter: c.NotAfter.Unix(),
		}
	}
	return slices.SortedFunc(maps.Values(byHost), func(a, b vote.Fault) int {
		return cmp.Or(cmp.Compare(a.NotAfter, b.NotAfter), cmp.Compare(a.Name, b.Name))
	})
}
