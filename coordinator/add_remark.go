package coordinator

import (
	"cmp"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// AddRemark saves a person's remark and sends it to the other coordinators. It returns the
// remark with its ID and times filled in. The error is api.ErrInvalid, api.ErrNotFound, or
// api.ErrNotSaved, in which case the remark still takes effect. For a silence or maintenance that
// exists already, and for a FormID that it has seen, it returns the existing one.
func (c *Coordinator) AddRemark(r api.Remark) (api.Remark, error) {
	c.remarks.adding.Lock()
	defer c.remarks.adding.Unlock()

	now := time.Now().UTC().Truncate(time.Second)
	isForm := r.FormID != ""
	r.ID, r.FormID = cmp.Or(r.FormID, strings.ToLower(rand.Text())), ""
	r.Made = now
	r.AreNamesChecked, r.IsWithheld = r.AreNamesChecked && r.IsPublicText(), false
	if c.cfg.Store.HasRemark(r.ID) {
		return c.remarks.answerRepeat(r)
	}

	if r.Kind == api.Acknowledged {
		return c.acknowledge(r)
	}
	if r.At.IsZero() && r.Incident != "" {
		r.At = now
	}
	if r.From.IsZero() && !r.Until.IsZero() {
		r.From = now
	}
	r.Providers, r.ForAll = nil, nil
	if r.Kind == api.Maintenance {
		r.Providers, r.ForAll = findExcused(c.node.Roster, r.Services)
	}
	r.Services = expandNames(c.node.Roster, r.Services)
	if r.IsPublicText() {
		var err error
		if r, err = c.addressText(r); err != nil {
			return r, err
		}
	}
	if r.Kind == api.Responsible {
		provider, err := c.resolveProvider(r.Incident, r.Provider)
		if err != nil {
			return r, err
		}
		r.Provider, r.ProviderKind = provider.Name, provider.Kind
	}
	if r.Kind == api.Responsible || r.Kind == api.FalseAlarm || r.Kind == api.ProviderConfirmed {
		r.Made = time.Now().UTC() // of two decisions within a second, the later one must win
	}
	if r.Kind == api.End {
		var err error
		if r.At, err = c.findWithdrawn(r, isForm); err != nil {
			return r, err
		}
		r.Withdraws = c.cfg.isOpenAnnouncement(r.Of)
	}
	if r.Kind == api.Silence || r.Kind == api.Maintenance {
		return c.remarks.publishWindow(r)
	}
	return r, c.remarks.publishRemark(r)
}

// expandNames replaces each domain among the names by its services, and each provider by the services whose mail
// passes through it.
func expandNames(ro *roster.Roster, names []string) (services []string) {
	for _, name := range names {
		found := roster.FindServices(ro.Services, name)
		if found == nil {
			found = []string{name} // it is refused by name
		}

		for _, service := range found {
			if !slices.Contains(services, service) {
				services = append(services, service)
			}
		}
	}
	return services
}
