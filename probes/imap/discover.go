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
	most  int      // how many such folders are watched
}

var (
	junkUse = specialUse{
		role:  reader.Junk,
		mark:  imap.MailboxAttrJunk,
		names: []string{"junk", "spam", "junk e-mail", "junk email", "junk mail", "bulk mail", "bulk"},
		most:  8,
	}
	sentUse = specialUse{
		role:  reader.Sent,
		mark:  imap.MailboxAttrSent,
		names: []string{"sent items", "sent mail", "sent"},
		most:  1,
	}
)

// findFolders searches for the junk folders and that of sent mail, unless they are known. If LIST fails, it
// rests like the folder that it should have found, and mail counts as unread as if that folder had failed.
func (s *session) findFolders() error {
	m := s.m
	wanted := slices.DeleteFunc([]specialUse{junkUse, sentUse}, func(use specialUse) bool { return m.hasFolder(use.role) })
	if m.unlisted.IsResting() || len(wanted) == 0 {
		return nil
	}

	m.unlisted.Role = wanted[0].role
	var found []reader.Folder
	var err error
	if s.canListSpecialUse() {
		found, err = s.listSpecialFolders(wanted, &imap.ListOptions{ReturnSpecialUse: true})
	}
	if len(found) == 0 && (err == nil || isRefused(err)) {
		found, err = s.listSpecialFolders(wanted, nil) // many servers mark them there too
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

	for _, listed := range found {
		if m.isWatched(listed.Name) {
			continue
		}
		f := m.newFolder(listed)
		f.discovered = true
		m.others = append(m.others, f)
		m.cfg.Log.Info("folder found", "junk", f.Role == reader.Junk, "folder", probes.Clean(f.Name))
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

// isWatched reports whether each scan reads the folder with that name. INBOX has no case (RFC 9051 section 5.1).
func (m *Mailbox) isWatched(name string) bool {
	isInbox := name == m.inbox.Name || strings.EqualFold(name, "INBOX") && strings.EqualFold(m.inbox.Name, "INBOX")
	return isInbox || slices.ContainsFunc(m.others, func(f *folder) bool { return f.Name == name })
}

func (m *Mailbox) stopWatching(f *folder) {
	m.others = slices.DeleteFunc(m.others, func(other *folder) bool { return other == f })
}

// isSpareJunk reports whether a folder is one of several junk folders that the server has listed, and was never opened.
// It may be a colleague's, so a refusal to open it says nothing about our account.
func (m *Mailbox) isSpareJunk(f *folder) bool {
	isOtherJunk := func(other *folder) bool { return other != f && other.Role == reader.Junk }
	return f.discovered && f.Role == reader.Junk && f.validity == 0 && slices.ContainsFunc(m.others, isOtherJunk)
}

func (s *session) canListSpecialUse() bool {
	return s.caps.Has(imap.CapSpecialUse) && s.caps.Has(imap.CapListExtended)
}

// listFolders calls each for every folder of the mailbox.
func (s *session) listFolders(opts *imap.ListOptions, each func(*imap.ListData)) error {
	return s.runCommand("list", guard.IMAPFetch, func() error {
		cmd := s.client.List("", "*", opts)
		for d := cmd.Next(); d != nil; d = cmd.Next() {
			each(d)
		}
		return cmd.Close()
	})
}

// listSpecialFolders returns the folders that the server marks for each use, or else those with a usual name. A server
// may have several junk folders, and fill any of them (RFC 6154 section 2).
func (s *session) listSpecialFolders(uses []specialUse, opts *imap.ListOptions) (found []reader.Folder, err error) {
	best := make([][]*imap.ListData, len(uses))
	err = s.listFolders(opts, func(d *imap.ListData) {
		for i, use := range uses {
			if use.rank(d) > 0 {
				best[i] = append(best[i], d)
				slices.SortStableFunc(best[i], func(a, b *imap.ListData) int { return use.rank(b) - use.rank(a) })
				best[i] = best[i][:min(len(best[i]), use.most)]
			}
		}
	})

	for i, use := range uses {
		for _, d := range best[i] {
			if use.isMarked(d) == use.isMarked(best[i][0]) {
				found = append(found, reader.Folder{Name: d.Mailbox, Role: use.role})
			}
		}
	}
	return found, err
}

func canBeOpened(d *imap.ListData) bool {
	return !slices.Contains(d.Attrs, imap.MailboxAttrNoSelect) && !slices.Contains(d.Attrs, imap.MailboxAttrNonExistent)
}

func (use specialUse) isMarked(d *imap.ListData) bool { return slices.Contains(d.Attrs, use.mark) }

// rank says how well a folder fits the use: more is better, and 0 rules it out.
func (use specialUse) rank(d *imap.ListData) int {
	switch {
	case !canBeOpened(d):
		return 0
	case use.isMarked(d):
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
