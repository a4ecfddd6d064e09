package mailsim

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapserver"
	"github.com/emersion/go-imap/v2/imapserver/imapmemserver"
	"github.com/emersion/go-sasl"
)

// The folders that receive mail.
const (
	Inbox   = "INBOX"
	JunkBox = "Junk"
)

// SentBox is the folder of sent mail. Only its mark tells that, as at a Gmail in German.
const SentBox = "Gesendet"

// folders are the folders of every account, with their special use (RFC 6154).
var folders = []imap.ListData{
	{Mailbox: Inbox, Delim: '/'},
	{Mailbox: JunkBox, Delim: '/', Attrs: []imap.MailboxAttr{imap.MailboxAttrJunk}},
	{Mailbox: SentBox, Delim: '/', Attrs: []imap.MailboxAttr{imap.MailboxAttrSent}},
	{Mailbox: "Trash", Delim: '/', Attrs: []imap.MailboxAttr{imap.MailboxAttrTrash}},
}

// account is a user with folders, which imapmemserver stores.
type account struct {
	name string
	user *imapmemserver.User

	imapLogins, imapSessions atomic.Int64 // see Provider.IMAPUse

	mu       sync.Mutex
	password string
	folders  []imap.ListData
	changed  chan struct{} // closed and replaced at every change
}

func newAccount(u User) *account {
	a := &account{
		name:     u.Name,
		password: u.Password,
		folders:  slices.Clone(folders),
		user:     imapmemserver.NewUser(u.Name, u.Password),
		changed:  make(chan struct{}),
	}
	for _, f := range folders {
		_ = a.user.Create(f.Mailbox, nil) // fails only for a duplicate name
	}
	return a
}

func (a *account) hasPassword(password string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return password == a.password
}

// nextChange returns a channel that is closed at the next change of any folder.
func (a *account) nextChange() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.changed
}

func (a *account) notify() {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.changed)
	a.changed = make(chan struct{})
}

// Put stores a message in a folder, unchanged.
func (p *Provider) Put(user, folder string, raw []byte) error {
	a, err := p.accountByName(user)
	if err != nil {
		return err
	}
	return p.put(a, folder, raw, "", time.Now())
}

// CreateFolder gives a user a further folder, with those attributes.
func (p *Provider) CreateFolder(user, folder string, attrs ...imap.MailboxAttr) error {
	a, err := p.accountByName(user)
	if err != nil {
		return err
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.folders = append(a.folders, imap.ListData{Mailbox: folder, Delim: '/', Attrs: attrs})
	return a.user.Create(folder, nil)
}

func (a *account) listFolders() []imap.ListData {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.folders)
}

// RecreateFolder deletes and creates a folder, which changes its UIDVALIDITY. It closes
// the IMAP sessions of all users.
func (p *Provider) RecreateFolder(user, folder string) error {
	a, err := p.accountByName(user)
	if err != nil {
		return err
	}
	defer p.CutIMAP()
	return errors.Join(a.user.Delete(folder), a.user.Create(folder, nil))
}

// imapCaps returns the server's capabilities. imapserver adds IDLE, SASL-IR and others.
func imapCaps() imap.CapSet {
	return imap.CapSet{
		imap.CapIMAP4rev1: {}, imap.CapUIDPlus: {}, imap.CapMove: {}, imap.CapNamespace: {},
		imap.CapESearch: {}, imap.CapListExtended: {}, imap.CapListStatus: {}, imap.CapSpecialUse: {},
	}
}

// imapSession is one IMAP connection. It adds special use and a reliable IDLE to
// imapmemserver.
type imapSession struct {
	*imapmemserver.UserSession // nil until logged in
	p                          *Provider
	a                          *account

	client string              // its IP address
	folder string              // the selected one
	next   map[string]imap.UID // by folder: the UIDNEXT that it has shown last
}

// Login is called by LOGIN and by both SASL mechanisms.
func (s *imapSession) Login(username, password string) error {
	name, _, _ := strings.Cut(username, "@")
	if a, err := s.p.accountByName(name); err == nil {
		a.imapLogins.Add(1)
	}

	s.p.pause(s.p.currentReplyTimes().Login, nil)
	if refusal := s.p.refusalOfIMAPLogin(); refusal != nil {
		return refusal
	}

	a := s.p.authenticateUser(username, password)
	if a == nil {
		s.p.recordWrongLogin()
		return imapserver.ErrAuthFailed
	}
	s.a = a
	s.UserSession = imapmemserver.NewUserSession(a.user)
	a.imapSessions.Add(1)
	return nil
}

// Close is called when the connection ends.
func (s *imapSession) Close() error {
	if s.a != nil {
		s.a.imapSessions.Add(-1)
	}
	return s.UserSession.Close()
}

// AuthenticateMechanisms lists the SASL mechanisms.
func (s *imapSession) AuthenticateMechanisms() []string { return []string{sasl.Plain, sasl.Login} }

// Authenticate starts a SASL exchange.
func (s *imapSession) Authenticate(mech string) (sasl.Server, error) {
	if srv := newSASL(mech, s.Login); srv != nil {
		return srv, nil
	}
	return nil, &imap.Error{Type: imap.StatusResponseTypeNo, Text: "SASL mechanism not supported"}
}

// Idle writes updates until stop is closed. imapmemserver's own Idle misses changes
// between "+ idling" and its first poll.
func (s *imapSession) Idle(w *imapserver.UpdateWriter, stop <-chan struct{}) error {
	s.p.running.Add(1)
	defer s.p.running.Done()

	for {
		changed := s.a.nextChange()
		if err := s.Poll(w, true); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-stop:
			return nil
		}
		if !s.p.pause(s.p.cfg.IdleDelay, stop) {
			return nil
		}
	}
}

// pause sleeps for d. It returns false if stop or the provider is closed first.
func (p *Provider) pause(d time.Duration, stop <-chan struct{}) bool {
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-stop:
	case <-p.done:
	}
	return false
}

// List lists the account's folders, always with their special use.
func (s *imapSession) List(w *imapserver.ListWriter, ref string, patterns []string, options *imap.ListOptions) error {
	if len(patterns) == 0 {
		return s.UserSession.List(w, ref, patterns, options)
	}

	for _, data := range s.a.listFolders() {
		matches := func(pattern string) bool { return imapserver.MatchList(data.Mailbox, data.Delim, ref, pattern) }
		if !slices.ContainsFunc(patterns, matches) || options.SelectSpecialUse && data.Attrs == nil {
			continue
		}
		if data.Mailbox == JunkBox && s.p.HidesJunk.Load() {
			continue
		}
		if options.ReturnStatus != nil {
			status, err := s.Status(data.Mailbox, options.ReturnStatus)
			if err != nil {
				continue // deleted meanwhile
			}
			data.Status = status
		}
		if err := w.WriteList(&data); err != nil {
			return err
		}
	}
	return nil
}

// Select opens a folder, unless Provider.RefuseFolder forbids it.
func (s *imapSession) Select(folder string, options *imap.SelectOptions) (*imap.SelectData, error) {
	if code := s.p.folderFault(folder); code != "" {
		return nil, &imap.Error{Type: imap.StatusResponseTypeNo, Code: code, Text: "by switch"}
	}
	data, err := s.UserSession.Select(folder, options)
	if err == nil {
		s.folder = folder
		data.UIDNext, _ = s.visibleNext(folder)
	}
	return data, err
}

// Store changes flags and wakes the account's idle sessions.
func (s *imapSession) Store(
	w *imapserver.FetchWriter, numSet imap.NumSet, flags *imap.StoreFlags, options *imap.StoreOptions,
) error {
	defer s.a.notify()
	return s.UserSession.Store(w, numSet, flags, options)
}

// Expunge removes deleted messages and wakes the account's idle sessions.
func (s *imapSession) Expunge(w *imapserver.ExpungeWriter, uids *imap.UIDSet) error {
	if s.p.ignoresExpunge() {
		return nil
	}
	defer s.a.notify()
	return s.UserSession.Expunge(w, uids)
}
