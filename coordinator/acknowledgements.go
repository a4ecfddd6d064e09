package coordinator

import (
	"crypto/sha256"
	"fmt"
	"time"

	"mailquorum/internal/api"
)

// acknowledge completes and publishes a person's acknowledgement of the alerts that an incident has raised so far. It
// has the errors of AddRemark.
func (c *Coordinator) acknowledge(r api.Remark) (api.Remark, error) {
	in, ok := c.cfg.Store.Incident(r.Incident)
	switch {
	case r.Incident == "":
		return r, fmt.Errorf("%w: expected the incident whose alert is to be acknowledged", api.ErrInvalid)
	case !ok:
		return r, fmt.Errorf("%w: `mailquorum incidents` lists their IDs", api.ErrNoIncident)
	case !in.Closed.IsZero():
		return r, fmt.Errorf("%w: %s has closed, so it has no open alert to acknowledge. "+
			"`mailquorum status` lists the open incidents", api.ErrInvalid, in.ID)
	case !in.HasOpenAlert():
		return r, fmt.Errorf("%w: %s has no open alert to acknowledge: it is only a ticket, "+
			"or its alert has not reached anybody yet. "+
			"To record that you are working on it, run `mailquorum incidents note %[2]s TEXT`", api.ErrInvalid, in.ID)
	}

	r.At = r.Made
	r.LastAlert, _ = in.LastAlert()
	r.Pagers = in.AlertedThrough(c.cfg.Pagers)
	return r, c.remarks.publishRemark(r)
}

// AcknowledgeNotification adds a remark that a person acknowledged an alert at a pager. It ignores a
// messageID that it has seen. isMeant selects the alert. If it selects none, as when PagerDuty
// omits the key, the title identifies the alert.
func (c *Coordinator) AcknowledgeNotification(
	pager, messageID string, isMeant func(api.AlertID) bool, title, by string, at time.Time,
) {
	if by == "" || len(by) > maxAuthor {
		by = "somebody"
	}

	r := api.Remark{
		ID:       fmt.Sprintf("answer-%.12x", sha256.Sum256([]byte(messageID))),
		Made:     time.Now().UTC().Truncate(time.Second),
		Kind:     api.Acknowledged,
		Incident: c.notifier.pipeline.FindIncident(isMeant, title),
		Author:   by,
		At:       at,
	}

	in, _ := c.records.Incident(r.Incident)
	r.OnlyAt = c.notifier.pipeline.ListFellows(pager, in.AllServices())

	if r.Incident == "" {
		c.node.Log.Info("ignoring the acknowledgement of an unknown alert", "title", title)
	} else if err := c.remarks.publishRemark(r); err != nil {
		c.node.Log.Warn("cannot save an acknowledgement", "incident", r.Incident, "err", err)
	}
}
