package reader

import (
	"crypto/tls"
	"log/slog"
	"net"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/oauth"
)

// Config describes a mailbox. A zero field selects its default.
type Config struct {
	Name     string // of the mailbox, in sightings and logs
	Protocol probes.Protocol
	Address  string         // host:port of the IMAP server, the URL of Graph, or the host:port at which a receiver listens
	TLS      probes.TLSMode // of IMAP; default implicit
	// TLSConfig may be nil. probes.NewTLSConfig lists the fields that are used.
	// A receiver offers its Certificates, or else a self-signed one.
	TLSConfig *tls.Config

	// Host is the public name of a receiver. Its recipients are probes.Key.Mailbox of each of the Keys at that name.
	Host string
	// Listen opens the port of a receiver; default: TCP.
	Listen func(address string) (net.Listener, error)

	Username  string
	Password  secret.Secret
	Tokens    oauth.TokenSource // in place of a password
	Mechanism string            // see probes.LoginMechanisms; default: the best that the server offers

	Folder string // that canaries arrive in; default INBOX
	// Junk is the spam folder. Default: the folders marked \Junk (RFC 6154), then those
	// with a usual name, then none.
	Junk string
	// Folders are more folders to watch, into which filters may move canaries.
	Folders []string
	// Sent is the folder where the provider copies submitted mail. Our canaries there
	// are deleted but do not count as arrivals. Default: the folder marked \Sent, then one
	// with a usual name, then none.
	Sent string

	// AuthservID is the server's name in Authentication-Results, for each Sighting.
	AuthservID string
	// Senders are the From addresses of our canaries. A canary that lost its Message-ID
	// is deleted only if it comes from one of them.
	Senders []string
	// Keys have made the tags of our canaries. Of a mail without such a tag, at most the start is parsed.
	Keys []probes.Key
	// Keep delays the deletion of our canaries. Default: 0.
	Keep time.Duration
	// Shared says that other agents delete their canaries here, so mail that vanishes unseen
	// does not count as unread. Default: only for a day after one of their canaries was seen.
	Shared bool
	// LastCheck returns when `mailquorum check` last began on this host, or zero. It deletes its canaries too, often
	// before we see them. The function may be nil.
	LastCheck func() time.Time
	// Places are the FolderPlaces of the previous process. Default: read all mail.
	Places map[string]Place

	Dial probes.DialFunc // default a net.Dialer
	Log  *slog.Logger    // default none

	// Logins is shared by the IMAP mailboxes that must not all log in at once. Default: no limit.
	Logins *LoginQueue

	// Watchdog bounds the wait for the server's answer to any one command, and
	// for a connection to be set up; default 30 s.
	Watchdog time.Duration
	// Poll is the pause between two NOOPs while an arrival is expected; default 250 ms. Until that
	// much time has passed, the pause is 50 ms. Later it grows to 5 % of the time waited, up to 1 s.
	Poll time.Duration
	// OtherPoll is the shortest pause between two looks at the junk folder and the other
	// folders while an arrival is expected. Default and most: 3 s.
	OtherPoll time.Duration
	// Idle is the longest time between two complete scans; default and maximum 5 min.
	Idle time.Duration
	// Backoff bounds the pause between two attempts to connect; default 30 s.
	Backoff time.Duration
	// Refused replaces Backoff after a refusal, so that retries do not lock the account;
	// default ten times Backoff.
	Refused time.Duration
	// LoginGap is the shortest time between two logins that check an absence; default DefaultLoginGap.
	LoginGap time.Duration
}

// Place is the read position in a folder.
type Place struct {
	UIDValidity uint32 `json:"uidvalidity"`
	UID         uint32 `json:"uid"` // messages up to here need not be read again
}
