package mailsim

import (
	"net"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapserver"
)

// staleSessions makes the IMAP sessions of some clients show no mail that has come since they logged in.
// Provider.mu guards it.
type staleSessions map[string]bool // by the client's IP address

// SetIMAPStale makes each IMAP session of a client answer every command, but hide new mail, or ends that.
// A new login shows all mail up to then. Reports of real servers: d99kris/nmail#112, n8n-io/n8n#1792.
func (p *Provider) SetIMAPStale(ip string, isStale bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stale == nil {
		p.stale = staleSessions{}
	}
	p.stale[ip] = isStale
}

func clientOf(c *imapserver.Conn) string {
	ip, _, _ := net.SplitHostPort(c.NetConn().RemoteAddr().String()) // it is an address
	return ip
}

func (s *imapSession) isStale() bool {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	return s.p.stale[s.client]
}

// Poll sends no updates to a stale session. Those about new flags would name the messages that it hides.
func (s *imapSession) Poll(w *imapserver.UpdateWriter, allowExpunge bool) error {
	if s.isStale() {
		return nil
	}
	return s.UserSession.Poll(w, allowExpunge)
}

// visibleNext returns the UIDNEXT that the session shows for a folder, and whether it is stale.
func (s *imapSession) visibleNext(folder string) (next imap.UID, isStale bool) {
	isStale = s.isStale()
	if s.next == nil {
		s.next = map[string]imap.UID{}
	}
	if status, err := s.a.user.Status(folder, &imap.StatusOptions{UIDNext: true}); err == nil &&
		(!isStale || s.next[folder] == 0) {
		s.next[folder] = status.UIDNext
	}
	return s.next[folder], isStale
}

// Fetch leaves out the messages that a stale session hides.
func (s *imapSession) Fetch(w *imapserver.FetchWriter, set imap.NumSet, options *imap.FetchOptions) error {
	next, isStale := s.visibleNext(s.folder)
	uids, isByUID := set.(imap.UIDSet)
	if !isStale || !isByUID {
		return s.UserSession.Fetch(w, set, options)
	}

	var visible imap.UIDSet
	for _, r := range uids {
		if r.Stop == 0 || r.Stop >= next {
			r.Stop = next - 1
		}
		if r.Start <= r.Stop {
			visible.AddRange(r.Start, r.Stop)
		}
	}
	return s.UserSession.Fetch(w, visible, options)
}
