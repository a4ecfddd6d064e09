package coordinator

import (
	"slices"

	"mailquorum/internal/api"
)

// announcements returns those that nobody has ended, newest first, each with the readers that it may have.
func (c *Coordinator) announcements() (open []api.Remark) {
	for _, r := range c.cfg.listAnnouncements() {
		open = append(open, c.withReaders(r))
	}
	return open
}

// listAnnouncements returns the announcements that nobody has ended, newest first.
func (c *Config) listAnnouncements() (open []api.Remark) {
	isEnded := map[string]bool{}
	for _, r := range slices.Backward(c.Store.ListRemarks()) {
		switch r.Kind {
		case api.Announcement:
			open = append(open, r.Remark)
		case api.End:
			isEnded[wholeID(r.Of)] = true
		}
	}
	return slices.DeleteFunc(joinParts(open), func(r api.Remark) bool { return isEnded[r.ID] })
}

// isOpenAnnouncement reports whether an announcement has that ID, and has not been ended.
func (c *Config) isOpenAnnouncement(id string) bool {
	return slices.ContainsFunc(c.listAnnouncements(), func(r api.Remark) bool { return r.ID == id })
}
