package check

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/probes"
)

// Result is the outcome of one route's canary.
type Result struct {
	Route     string            `json:"route"`
	Service   string            `json:"service"`
	OK        bool              `json:"ok"`              // delivered to the inbox in time
	Outcome   probes.Outcome    `json:"-"`               // WriteJSON writes its Label
	Stage     probes.Stage      `json:"stage,omitempty"` // where it failed
	Latency   time.Duration     `json:"latency_ns,omitempty"`
	Timings   []probes.Timing   `json:"timings"`
	Reply     string            `json:"reply,omitempty"` // the server's last reply
	QueueID   string            `json:"queue_id,omitempty"`
	TLS       probes.TLSFacts   `json:"tls,omitzero"`
	Egress    string            `json:"egress,omitempty"` // our address, as the server sees it unless there is a NAT
	Server    string            `json:"server,omitempty"` // its address
	Folder    string            `json:"folder,omitempty"`
	Hops      []probes.Hop      `json:"hops,omitempty"`
	Providers map[string]string `json:"providers,omitempty"` // who runs the servers of the hops, by host, where known
	// Warning is about the mail's path, a token that opens too much, or a certificate.
	Warning string `json:"warning,omitempty"`
	Auth    string `json:"authentication,omitempty"` // the receiver's checks: "spf=pass dkim=pass dmarc=pass"
	// Altered has the header fields and body parts that changed in transit.
	Altered []string `json:"altered,omitempty"`
	// MX is a sentence about the MX record of this host, if the route ends here.
	MX    string `json:"mx,omitempty"`
	Error string `json:"error,omitempty"`
	Hint  string `json:"hint,omitempty"` // what to do about it

	HasBadCertificate bool `json:"-"` // it failed because a server's certificate was not accepted
	IsLoginRefused    bool `json:"-"` // a server has looked at the password or token, and refused it

	// Clues are clauses about what may have stopped a canary that has not arrived. A stranger may have written them,
	// so they must stay out of alerts.
	Clues []string `json:"unverified,omitempty"`
}

func (r *Result) fail(e *probes.Error) {
	r.Outcome = e.Outcome
	r.Stage = e.Stage
	r.Error = e.Error()
	r.Hint = e.Hint
	r.HasBadCertificate = errors.As(e, new(*tls.CertificateVerificationError))
	r.IsLoginRefused = e.Outcome == probes.AuthFailed && !offersNoLogin(e)
	if e.Reply != (probes.Reply{}) {
		r.Reply = e.Reply.String()
	}
}

// offersNoLogin reports whether a login has failed because the server lists no way that we can use, refuses the command
// or the mechanism, or wants TLS first (RFC 4954 sections 4 and 6, RFC 5530).
func offersNoLogin(e *probes.Error) bool {
	return e.Stage == probes.StageAuth && slices.Contains([]int{0, 502, 503, 504, 538}, e.Reply.Code) ||
		strings.Contains(e.Error(), "PRIVACYREQUIRED")
}

func (r *Result) addWarning(clause string) {
	r.Warning = strings.TrimPrefix(r.Warning+". Also, "+clause, ". Also, ")
}

// withServer returns e with the server's name in its text.
func withServer(where string, e *probes.Error) *probes.Error {
	located := *e
	switch {
	case e.Err != nil:
		located.Err = fmt.Errorf("%s: %w", where, e.Err)
	case e.Reply.Code != 0:
		located.Err = fmt.Errorf("%s: %s", where, e.Reply)
	}
	return &located
}
