package mailsim

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/emersion/go-imap/v2"
)

// refusals is what a provider holds against its clients. It is safe for concurrent use.
type refusals struct {
	mu           sync.Mutex
	refused      map[string]bool      // logins, by user; "": all
	egress       map[string]bool      // blocked source addresses
	tried        map[string]time.Time // first attempt of each greylisted pair
	folderFaults map[string]imap.ResponseCode
	imapRefusal  *imap.Error // of every IMAP login; nil: none
	sender       string      // the return path that is refused; "": none
	keepsMail    bool

	refusesSMTP bool        // every login of the submission server
	wrongLogins []time.Time // when a password was refused
}

func newRefusals() *refusals {
	return &refusals{
		refused:      map[string]bool{},
		egress:       map[string]bool{},
		tried:        map[string]time.Time{},
		folderFaults: map[string]imap.ResponseCode{},
	}
}

// RefuseAuth rejects the correct passwords of the given users, or of all users, as in an
// outage of the provider's identity service.
func (r *refusals) RefuseAuth(refuse bool, users ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if len(users) == 0 {
		clear(r.refused)
		users = []string{""}
	}
	for _, u := range users {
		r.refused[strings.ToLower(u)] = refuse
	}
}

// RefuseSender refuses mail from an address, as a relay does that has not verified it. The empty address ends that.
func (r *refusals) RefuseSender(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sender = address
}

func (r *refusals) isSenderRefused(address string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return address != "" && address == r.sender
}

// IgnoreExpunge makes EXPUNGE succeed without deleting anything, as Dovecot's does without that right, or ends that.
func (r *refusals) IgnoreExpunge(ignore bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepsMail = ignore
}

func (r *refusals) ignoresExpunge() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.keepsMail
}

// RefuseIMAPLogins answers every IMAP login with NO, a response code unless that is empty, and a text. An empty text
// ends that.
func (r *refusals) RefuseIMAPLogins(code imap.ResponseCode, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.imapRefusal = nil
	if text != "" {
		r.imapRefusal = &imap.Error{Type: imap.StatusResponseTypeNo, Code: code, Text: text}
	}
}

func (r *refusals) refusalOfIMAPLogin() *imap.Error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.imapRefusal
}

// RefuseSMTPLogins rejects every password at the submission server, while IMAP still accepts it, or ends that.
func (r *refusals) RefuseSMTPLogins(refuse bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refusesSMTP = refuse
}

func (r *refusals) isSMTPRefused() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refusesSMTP
}

// WrongLogins returns when a password was refused, by SMTP or IMAP, oldest first. That is what fail2ban counts.
func (r *refusals) WrongLogins() []time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.wrongLogins)
}

func (r *refusals) recordWrongLogin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wrongLogins = append(r.wrongLogins, time.Now())
}

func (r *refusals) authRefused(user string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused[""] || r.refused[strings.ToLower(user)]
}

// RefuseFolder answers each SELECT of a folder with NO and a response code. The empty code ends that.
func (r *refusals) RefuseFolder(folder string, code imap.ResponseCode) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.folderFaults[folder] = code
}

// folderFault returns the code with which a folder is refused, or "".
func (r *refusals) folderFault(folder string) imap.ResponseCode {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.folderFaults[folder]
}

// BlockEgress answers RCPT from a source address with 451 4.7.500.
func (r *refusals) BlockEgress(ip string, block bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.egress[ip] = block
}

func (r *refusals) isEgressBlocked(ip string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.egress[ip]
}

// passesGreylist reports whether the first attempt of this pair was at least d ago.
func (r *refusals) passesGreylist(from, to string, d time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	pair := from + " " + to
	if r.tried[pair].IsZero() {
		r.tried[pair] = time.Now()
	}
	return time.Since(r.tried[pair]) >= d
}
