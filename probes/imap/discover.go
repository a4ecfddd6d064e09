package imap

import (
	"slices"
	"strings"

	"github.com/emersion/go-imap/v2"

	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/reader"
)

// specialUse is a kind of folder that the server can name (RFC 6154). Providers translate the names.
type specialUse struct {
	role  reader.Role
	mark  imap.MailboxAttr
	names []string // for a server without marks: in lower case, best first
}

var specialUses = []specialUse{
	{
		role:  reader.Junk,
		mark:  imap.MailboxAttrJunk,
		names: []string{"junk", "spam", "junk e-mail", "junk email", "junk mail", "bulk mail", "bulk"},
	},
	{
		role:  reader.Sent,
		mark:  imap.MailboxAttrSent,
		names: []string{"sent items", "sent mail", "sent"},
	},
}

// findFolders searches for the junk folder and that of sent mail, unless they are known. If LIST fails, it
// rests like the folder that it should have found, and mail counts as unread as if that folder had failed.
func (s *session) findFolders() error {
	m := s.m
	wanted := slices.DeleteFunc(slices.Clone(specialUses), func(use specialUse) bool { return m.hasFolder(use.role) })
	if m.unlisted.IsResting() || len(wanted) == 0 {
		return nil
	}

	m.unlisted.Role = wanted[0].role
	var names []string
	var err error
	if s.caps.Has(imap.CapSpecialUse) && s.caps.Has(imap.CapListExtended) {
		names, err = s.listFolders(wanted, &imap.ListOptions{ReturnSpecialUse: true})
	}
	foundNone := strings.Join(names, "") == ""
	if foundNone && (err == nil || isRefused(err)) {
		names, err = s.listFolders(wanted, nil) // many servers mark them there too
	}
	if err != nil {
		m.cfg.Log.Warn("the list of folders cannot be read: no junk folder is searched unless you name it", "err", err)
		failsMailbox := m.recorder.RecordFolder(&m.unlisted, asFailure(err).probe)
		if isRefused(err) && !failsMailbox {
			return nil
		}
		return err
	}
	m.recorder.RecordFolder(&m.unlisted, nil)

	for i, name := range names {
		isWatched := name == m.inbox.Name || slices.ContainsFunc(m.others, func(f *folder) bool { return f.Name == name })
		if name == "" || isWatched {
			continue
		}
		f := m.newFolder(reader.Folder{Name: name, Role: wanted[i].role})
		f.discovered = true
		m.others = append(m.others, f)
		m.cfg.Log.Info("folder found", "use", wanted[i].mark, "folder", probes.Clean(name))
	}

	if !m.hasFolder(reader.Junk) && !m.warnedNoJunk {
		m.warnedNoJunk = true
		m.recorder.RecordNoJunk()
	}
	return nil
}

// retryFindFolders calls findFolders if LIST has failed.
func (s *session) retryFindFolders() error {
	if _, hasFailed := s.m.unlisted.RetryTime(); !hasFailed {
		return nil
	}
	return s.findFolders()
}

func (m *Mailbox) hasFolder(role reader.Role) bool {
	return slices.ContainsFunc(m.others, func(f *folder) bool { return f.Role == role })
}

// listFolders returns the best folder for each use, or "".
func (s *session) listFolders(uses []specialUse, opts *imap.ListOptions) (names []string, err error) {
	names = make([]string, len(uses))
	ranks := make([]int, len(uses))
	err = s.runCommand("list", guard.IMAPFetch, func() error {
		cmd := s.client.List("", "*", opts)
		for d := cmd.Next(); d != nil; d = cmd.Next() {
			for i, use := range uses {
				if rank := use.rank(d); rank > ranks[i] {
					names[i] = d.Mailbox
					ranks[i] = rank
				}
			}
		}
		return cmd.Close()
	})
	return names, err
}

// rank says how well a folder fits the use: more is better, and 0 rules it out.
func (use specialUse) rank(d *imap.ListData) int {
	switch {
	case slices.Contains(d.Attrs, imap.MailboxAttrNoSelect), slices.Contains(d.Attrs, imap.MailboxAttrNonExistent):
		return 0
	case slices.Contains(d.Attrs, use.mark):
		return len(use.names) + 1
	}

	name := strings.ToLower(d.Mailbox)
	if d.Delim != 0 {
		name = name[strings.LastIndex(name, strings.ToLower(string(d.Delim)))+1:]
	}
	if i := slices.Index(use.names, name); i >= 0 {
		return len(use.names) - i
	}
	return 0
}
