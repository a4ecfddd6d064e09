// Package graphtest is a stand-in for Microsoft Graph with a few mailboxes, and for the authorization
// servers of Microsoft and Google. It was written from their references and from public bug reports.
// Like Exchange it rewrites each mail, lists messages twice, and refuses to delete one that is gone.
package graphtest

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/mail"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// smallPage is the default size of a page, so that tests follow nextLinks. Graph may return less than a client prefers.
const smallPage = 6

// Colleague has a mailbox in the tenant, which is outside the application's management scope. Nobody has none.
const (
	Colleague = "boss@provider.test"
	Nobody    = "nobody@provider.test"
)

// Tenant serves Graph below /v1.0/ and its Authority elsewhere. It is safe for concurrent use.
type Tenant struct {
	Authority Authority
	CA        *mailsim.CA
	mux       *http.ServeMux

	// Unscoped gives the application its roles in Exchange without a management scope, so that it opens Colleague's inbox.
	Unscoped atomic.Bool

	// FillsPages makes delta queries list as many entries on a page as the client prefers, and not six.
	FillsPages atomic.Bool

	// Issues, if set, grants ServiceHealth.Read.All, and is the JSON of the tenant's list of service health issues.
	Issues atomic.Pointer[string]

	user      string    // whose mailbox this is
	root      *Tenant   // that of User, whose Authority and Intercept apply to all mailboxes
	mailboxes *sync.Map // all of them, as *Tenant by address

	mu        sync.Mutex
	mode      string
	held      [][]byte
	messages  map[string]item
	changes   []item // a state token is an index into this log
	epoch     int    // of the state tokens
	intercept func(http.ResponseWriter, *http.Request) bool
}

type item struct {
	id, folder string
	received   time.Time
	mime       []byte // nil: removed
}

// NewTenant returns a tenant with an empty mailbox for User.
func NewTenant() *Tenant {
	t := &Tenant{CA: must(mailsim.NewCA()), user: User, mailboxes: new(sync.Map)}
	t.root = t
	t.openMailbox()
	t.mux.Handle("/", &t.Authority)
	t.mux.HandleFunc("GET /v1.0/admin/serviceAnnouncement/issues", t.listIssues)
	return t
}

// AddMailbox adds an empty mailbox within the application's management scope. Mail passes between all of them. Use the
// result for the messages of that mailbox.
func (t *Tenant) AddMailbox(address string) *Tenant {
	box := &Tenant{user: address, root: t, mailboxes: t.mailboxes}
	box.openMailbox()
	return box
}

func (t *Tenant) openMailbox() {
	t.mux = http.NewServeMux()
	t.messages = map[string]item{}
	t.mailboxes.Store(t.user, t)

	t.handle("POST", "sendMail", t.sendMail)
	t.handle("GET", "mailFolders/{name}", describeFolder)
	t.handle("GET", "messages", t.listMessages)
	t.handle("GET", "mailFolders/{folder}/messages/delta", t.listChanges)
	t.handle("GET", "messages/{id}/$value", t.getMIME)
	remove := func(w http.ResponseWriter, r *http.Request) {
		t.remove(r.PathValue("id"))
		w.WriteHeader(http.StatusNoContent)
	}
	t.handle("POST", "messages/{id}/permanentDelete", remove)
	t.handle("DELETE", "messages/{id}", remove)
}

// Serve serves HTTPS on l with a certificate for the names, until stop is called.
func (t *Tenant) Serve(l net.Listener, names ...string) (stop func()) {
	s := &http.Server{Handler: t.mux, ErrorLog: log.New(io.Discard, "", 0)}
	var serving sync.WaitGroup
	serving.Go(func() {
		s.Serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{must(t.CA.Leaf(names...))}}))
	})
	return func() { s.Close(); serving.Wait() }
}

// handle adds a call of Graph. Its handler runs under the lock.
func (t *Tenant) handle(method, path string, h http.HandlerFunc) {
	t.mux.HandleFunc(method+" /v1.0/users/{user}/"+path, func(w http.ResponseWriter, r *http.Request) {
		if box, ok := t.mailboxes.Load(r.PathValue("user")); ok && box != t {
			box.(*Tenant).mux.ServeHTTP(w, r)
			return
		}

		r.Body = io.NopCloser(bytes.NewReader(must(io.ReadAll(r.Body))))
		w.Header().Set("request-id", rand.Text())
		t.root.mu.Lock()
		intercept := t.root.intercept
		t.root.mu.Unlock()
		if intercept != nil && intercept(w, r) {
			return
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		switch token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); {
		case !ok || !t.root.Authority.IsValid(token):
			WriteError(w, r, http.StatusUnauthorized, "InvalidAuthenticationToken")
		case r.PathValue("user") == Nobody:
			WriteError(w, r, http.StatusNotFound, "ErrorInvalidUser")
		case r.PathValue("user") != t.user && !t.Unscoped.Load(): // outside the application's management scope
			WriteError(w, r, http.StatusForbidden, "ErrorAccessDenied")
		case r.PathValue("id") != "" && t.messages[r.PathValue("id")].mime == nil && r.Method != http.MethodGet:
			WriteError(w, r, http.StatusForbidden, "ErrorCannotDeleteObject")
		case r.PathValue("id") != "" && t.messages[r.PathValue("id")].mime == nil:
			WriteError(w, r, http.StatusNotFound, "ErrorItemNotFound")
		default:
			h(w, r)
		}
	})
}

// Unconvertible is a mail that Graph lists, but never returns as MIME (LogicLabs-OU/OpenArchiver, issue 487).
const Unconvertible = "From: someone@elsewhere.test\r\nContent-Type: " +
	"application/pkcs7-mime; smime-type=signed-data\r\n\r\nMIAGCSqG\r\n"

func (t *Tenant) getMIME(w http.ResponseWriter, r *http.Request) {
	mime := t.messages[r.PathValue("id")].mime
	if string(mime) == Unconvertible {
		WriteError(w, r, http.StatusInternalServerError, "ErrorMimeContentConversionFailed")
		return
	}
	w.Write(mime)
}

func (t *Tenant) listIssues(w http.ResponseWriter, r *http.Request) {
	switch issues := t.Issues.Load(); {
	case !t.Authority.IsValid(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")):
		WriteError(w, r, http.StatusUnauthorized, "InvalidAuthenticationToken")
	case issues == nil:
		WriteError(w, r, http.StatusForbidden, "UnknownError")
	default:
		io.WriteString(w, *issues)
	}
}

// WriteError writes an error of Graph. It echoes the token, so that tests notice a leak.
func WriteError(w http.ResponseWriter, r *http.Request, status int, code string) {
	if status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "90")
	}
	writeJSON(w, status, map[string]any{
		"error": map[string]string{"code": code, "message": "refused " + r.Header.Get("Authorization")},
	})
}

// Intercept passes each call of Graph to f first, which reports whether it answered. nil ends that.
func (t *Tenant) Intercept(f func(http.ResponseWriter, *http.Request) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.intercept = f
}

// Refuse answers each call whose path contains part with an error. It replaces Intercept's function.
func (t *Tenant) Refuse(part string, status int, code string) {
	t.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.Contains(strings.ToLower(r.URL.Path), strings.ToLower(part)) {
			return false
		}
		WriteError(w, r, status, code)
		return true
	})
}

// SetMode sets the fate of accepted mail, by the names of mailsim.Mode. "return REPLY" bounces it
// with that reply, and "release" delivers held mail. "dynamic-delivery 3m" replaces the placeholder by a new
// message, as Microsoft documents it. "dynamic-in-place 3m" changes it and keeps its ID, and "dynamic-unlisted 3m"
// does not even list that change.
func (t *Tenant) SetMode(mode string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mode = mode; mode == "release" {
		for _, mime := range t.held {
			t.deliverAfter(0, "inbox", mime)
		}
		t.held = nil
	}
}

func (t *Tenant) sendMail(w http.ResponseWriter, r *http.Request) {
	mime, err := io.ReadAll(base64.NewDecoder(base64.StdEncoding, r.Body))
	if err != nil || r.Header.Get("Content-Type") != "text/plain" {
		WriteError(w, r, http.StatusBadRequest, "ErrorMimeContentInvalidBase64String")
		return
	}
	mime = mailsim.RewriteLikeExchange(mime)
	t.store("sentitems", mime)
	mode, argument, _ := strings.Cut(t.mode, " ")
	to := must(must(mail.ReadMessage(bytes.NewReader(mime))).Header.AddressList("To"))
	switch box, ok := t.mailboxes.Load(to[0].Address); {
	case !ok:
		mode = "bounce"
	case box != t: // the modes apply only to a mailbox's mail to itself
		box.(*Tenant).deliverAfter(10*time.Millisecond, "inbox", append(receivedField("transport"), mime...))
		mode = "drop"
	}
	mime = append(receivedField("transport"), mime...)
	folder, delay, status := "inbox", 10*time.Millisecond, http.StatusAccepted
	switch mode {
	case "", "normal", "release", "rewrite":
	case "hold":
		t.held, folder = append(t.held, mime), ""
	case "drop":
		folder = ""
	case "junk":
		folder = "junkemail"
	case "sort":
		folder = argument
	case "late", "slow":
		delay = must(time.ParseDuration(argument))
	case "sandbox", "quarantine", "strip", "junk-attachments", "dynamic-delivery", "dynamic-in-place", "dynamic-unlisted":
		if mailsim.HasAttachment(mime) {
			t.filterAttachment(mode, argument, mime)
			folder = ""
		}
	case "dup":
		t.deliverAfter(delay, folder, mime)
	case "alter":
		mime = append(mime, "-- \r\nScanned by switch\r\n"...)
	case "bounce":
		mime = mailsim.BounceLikeExchange(mime,
			"550 5.1.10 RESOLVER.ADR.RecipientNotFound; Recipient not found by SMTP address lookup")
	case "over-limit":
		mime = mailsim.BounceLikeGmail(mime)
	case "return":
		mime = mailsim.BounceLikeExchange(mime, argument)
	case "defer-delivered":
		status = http.StatusGatewayTimeout
	case "cut-after-data":
		t.deliverAfter(delay, folder, mime)
		panic(http.ErrAbortHandler)
	default:
		folder, status = "", http.StatusNotImplemented
	}
	if folder != "" {
		t.deliverAfter(delay, folder, mime)
	}
	w.WriteHeader(status)
}

// filterAttachment delivers a mail with an attachment in one of the modes that concern only such mail.
func (t *Tenant) filterAttachment(mode, argument string, mime []byte) {
	switch mode {
	case "quarantine":
	case "strip":
		t.deliverAfter(0, "inbox", mailsim.StripAttachment(mime))
	case "junk-attachments":
		t.deliverAfter(0, "junkemail", mime)
	case "sandbox":
		t.deliverAfter(must(time.ParseDuration(argument)), "inbox", mime)
	default:
		id := t.store("inbox", mailsim.WithPlaceholder(mime))
		time.AfterFunc(must(time.ParseDuration(argument)), func() { t.replacePlaceholder(mode, id, mime) })
	}
}

// replacePlaceholder puts the whole mail in the place of a message, unless that has been deleted. It keeps the date.
func (t *Tenant) replacePlaceholder(mode, id string, mime []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, isThere := t.messages[id]
	if !isThere {
		return
	}

	m.mime = mime
	if mode == "dynamic-delivery" {
		t.remove(id)
		m.id += "2"
	}
	t.messages[m.id] = m
	if mode != "dynamic-unlisted" {
		t.changes = append(t.changes, m)
	}
}

func receivedField(by string) []byte {
	return fmt.Appendf(nil, "Received: by %s.provider.test with HTTPS; %s\r\n", by, time.Now().Format(time.RFC1123Z))
}

func (t *Tenant) deliverAfter(d time.Duration, folder string, mime []byte) {
	time.AfterFunc(d, func() {
		t.Put(folder, slices.Concat(receivedField("store"),
			[]byte("Authentication-Results: spf=pass smtp.mailfrom=provider.test; dkim=none\r\n"), mime))
	})
}

// listChanges answers a delta query, oldest first. Its first round omits removed messages.
func (t *Tenant) listChanges(w http.ResponseWriter, r *http.Request) {
	folder := strings.ToLower(r.PathValue("folder"))
	if !slices.Contains([]string{"inbox", "junkemail", "sentitems", "archive"}, folder) {
		WriteError(w, r, http.StatusBadRequest, "ErrorInvalidIdMalformed")
		return
	}
	epoch, next, began := t.epoch, 0, len(t.changes)
	if state := r.FormValue("$skiptoken") + r.FormValue("$deltatoken"); state != "" {
		must(fmt.Sscanf(state, "%d-%d-%d", &epoch, &next, &began))
	}
	if epoch != t.epoch {
		WriteError(w, r, http.StatusGone, "SyncStateNotFound")
		return
	}
	page := []map[string]any{}
	for size := t.pageSize(r); next < len(t.changes) && len(page) < size; next++ {
		switch c := t.changes[next]; {
		case c.folder != folder:
		case t.messages[c.id].mime != nil:
			page = append(page, map[string]any{"id": c.id, "receivedDateTime": c.received.UTC().Format(time.RFC3339)})
			page = append(page, map[string]any{"id": c.id, "isRead": true})
		case c.mime == nil && next >= began:
			page = append(page, map[string]any{"id": c.id, "@removed": map[string]string{"reason": "deleted"}})
		}
	}
	link, parameter := "@odata.deltaLink", "$deltatoken"
	if next < len(t.changes) {
		link, parameter = "@odata.nextLink", "$skiptoken"
	}
	writeJSON(w, http.StatusOK, map[string]any{
		"value": page,
		link:    fmt.Sprintf("https://%s%s?%s=%d-%d-%d", r.Host, r.URL.Path, parameter, epoch, next, began),
	})
}

// pageSize returns how many entries the answer to a delta query lists.
func (t *Tenant) pageSize(r *http.Request) int {
	_, preferred, _ := strings.Cut(r.Header.Get("Prefer"), "odata.maxpagesize=")
	if size, err := strconv.Atoi(preferred); err == nil && t.root.FillsPages.Load() {
		return size
	}
	return smallPage
}

// ExpireLinks makes the tenant forget all delta queries.
func (t *Tenant) ExpireLinks() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.epoch++
}

// Put stores a message in a folder, which has its well-known name if it has one, and returns its ID.
func (t *Tenant) Put(folder string, mime []byte) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.store(folder, mime)
}

func (t *Tenant) store(folder string, mime []byte) string {
	m := item{"AAkALg/" + strconv.Itoa(len(t.changes)) + "=", folder, time.Now(), mime}
	t.messages[m.id], t.changes = m, append(t.changes, m)
	return m.id
}

// Remove deletes a message, as another program would.
func (t *Tenant) Remove(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(id)
}

func (t *Tenant) remove(id string) {
	t.changes = append(t.changes, item{id: id, folder: t.messages[id].folder})
	delete(t.messages, id)
}

// Count returns the number of messages in a folder.
func (t *Tenant) Count(folder string) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.messages {
		if m.folder == folder {
			n++
		}
	}
	return n
}
