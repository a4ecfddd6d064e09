package oauth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/oauth2"

	"mailquorum/internal/secret"
	"mailquorum/probes"
)

// TokenSource supplies the probes with access tokens. Source implements it and documents
// the methods. Both must be safe for concurrent use.
type TokenSource interface {
	Token(ctx context.Context) (secret.Secret, error)
	Reject(token secret.Secret) (again bool)
}

// Mechanism is a sasl.Client that logs in with a bearer token. A server that refuses the
// token sends its reason as a challenge, and fails the login after the client's answer.
type Mechanism struct {
	name, initial, answer string

	// Reason is the server's challenge, JSON: status, schemes, scope (RFC 7628
	// section 3.2.2). It is untrusted.
	Reason []byte
}

// NewMechanism returns a client for probes.MechanismOAUTHBEARER (RFC 7628) or
// probes.MechanismXOAUTH2 (developers.google.com/gmail/imap/xoauth2-protocol). The address
// is the mail server's host:port.
func NewMechanism(name, user, address string, token secret.Secret) *Mechanism {
	bearer := "\x01auth=Bearer " + token.RevealValue() + "\x01\x01"
	if name == probes.MechanismXOAUTH2 {
		return &Mechanism{name: "XOAUTH2", initial: "user=" + user + bearer}
	}

	host, service, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(service)                                 // a service name gives port 0, which servers ignore
	user = strings.NewReplacer("=", "=3D", ",", "=2C").Replace(user) // saslname, RFC 5801 section 4
	initial := fmt.Sprintf("n,a=%s,\x01host=%s\x01port=%d%s", user, host, port, bearer)
	return &Mechanism{name: "OAUTHBEARER", initial: initial, answer: "\x01"}
}

// Start returns the mechanism's name and its initial response, which is secret.
func (m *Mechanism) Start() (name string, initial []byte, err error) {
	return m.name, []byte(m.initial), nil
}

// Next answers the challenge that follows a refused token.
func (m *Mechanism) Next(challenge []byte) ([]byte, error) {
	if m.Reason != nil {
		return nil, errors.New("the server sent a second challenge after refusing the token")
	}
	m.Reason = append([]byte{}, challenge[:min(len(challenge), 1024)]...)
	return []byte(m.answer), nil
}

// ClassifyError translates an error of a TokenSource. The outcome is Policy if the
// authorization server refused us, and Unknown otherwise. It is never AuthFailed, which
// counts as an outage when two credential domains see it.
func ClassifyError(stage probes.Stage, err error) *probes.Error {
	if e, ok := errors.AsType[*Error](err); ok && e.Refused {
		return &probes.Error{Stage: stage, Outcome: probes.Policy, Hint: e.Hint(), Err: err}
	}

	hint := cmp.Or(hintOfPath(err),
		"the authorization server is unavailable: this does not count against the mail provider")
	if e, ok := errors.AsType[*Error](err); ok && e.unreachable != "" {
		hint += ". " + e.Hint()
	}
	return &probes.Error{Stage: stage, Outcome: probes.Unknown, Temporary: true, Err: err, Hint: hint}
}

// hintOfPath returns advice if TLS or the proxy has failed, and else "".
func hintOfPath(err error) string {
	if probes.IsProxyFailure(err) {
		return probes.HintOfConnectError(err)
	}
	return probes.HintOfTLS(err)
}

// Error is a failure to get a token. It prints neither secrets nor the response body.
type Error struct {
	Refused bool   // the server refused credentials, consent or scopes; false: it was unavailable
	Code    string // its error code (RFC 6749 section 5.2), such as invalid_grant; may be empty
	Detail  string // its description, through probes.Clean; may be empty
	Err     error  // the cause if the server did not answer; may be nil

	entraCode      int // the number of an AADSTS error; 0: none
	serviceAccount bool
	unreachable    string // the port of a server that has refused the connection, or was silent
}

// Error returns the failure on one line.
func (e *Error) Error() string {
	switch {
	case e.Refused && e.Detail != "":
		return fmt.Sprintf("the authorization server refuses a token: %s: %s", e.Code, e.Detail)
	case e.Refused:
		return "the authorization server refuses a token: " + e.Code
	case e.Err != nil:
		return "no token: " + e.Err.Error()
	}
	return "no token: " + e.Detail
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// entraHints explains the errors at learn.microsoft.com/entra/identity-platform/reference-error-codes.
var entraHints = map[int]string{
	7000222: "the client secret has expired: create a new one under Certificates & secrets, or use a certificate",
	7000215: "the client secret is wrong: use its Value, not its Secret ID",
	7000218: "the application is registered as a web application: " +
		"add http://localhost under Mobile and desktop applications instead",
	7000112: "the application is disabled: enable it under Enterprise applications",
	700027:  "the certificate has expired or is not the application's: upload a valid one under Certificates & secrets",
	700024:  "the assertion is outside its time range: correct this machine's clock",
	700016:  "the tenant has no such application: check tenant and client_id",
	90002:   "there is no such tenant: check tenant",
	53003:   "a conditional access policy blocks the login: exempt the application, or this host's address",
}

// serviceAccountHints explains the errors at developers.google.com/identity/protocols/oauth2/service-account.
var serviceAccountHints = map[string]string{
	"unauthorized_client": hintDelegation,
	"access_denied":       hintDelegation,
	"invalid_grant": "the key has expired or was deleted: create a new one. " +
		"If it is valid, check username and this machine's clock",
	"invalid_client":  "the service account was deleted: create a new one",
	"disabled_client": "the service account or its key is disabled: enable it in the Google Cloud console",
}

const hintDelegation = "allow the service account's numeric client ID the scope https://mail.google.com/ " +
	"under Domain-wide delegation in the Admin console; that can take a day"

// Hint returns advice for the user, or "" if there is none.
func (e *Error) Hint() string {
	if hint := entraHints[e.entraCode]; hint != "" {
		return hint
	}
	if hint := serviceAccountHints[e.Code]; hint != "" && e.serviceAccount {
		return hint
	}

	switch e.Code {
	case "invalid_grant":
		return "the refresh token has expired or was revoked: authorize the test account again with `mailquorum login`"
	case "invalid_client", "unauthorized_client":
		return "check client id and client secret: the secret may have expired"
	case "invalid_scope":
		return "check scopes"
	case "interaction_required", "consent_required":
		return "somebody must sign in as the test account and consent: run `mailquorum login`"
	}

	if e.unreachable != "" {
		return probes.HintOfBlockedPort(e.unreachable)
	}
	return hintOfPath(e.Err)
}

// translateError converts an error of x/oauth2, whose text contains the whole response body.
func translateError(ctx context.Context, endpoint string, err error, secrets ...string) *Error {
	clean := func(text string) string { return probes.Clean(probes.NewRedactor(secrets...).Redact(text)) }

	var answer *oauth2.RetrieveError
	if !errors.As(err, &answer) {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return translateSilence(endpoint, err, clean)
	}

	e := &Error{Code: clean(answer.ErrorCode), Detail: clean(answer.ErrorDescription)}
	var entra struct {
		Codes []int `json:"error_codes"`
	}
	if json.Unmarshal(answer.Body, &entra) == nil && len(entra.Codes) > 0 {
		e.entraCode = entra.Codes[0]
	}

	status := 0
	if answer.Response != nil {
		status = answer.Response.StatusCode
	}
	switch {
	case status == http.StatusTooManyRequests, status >= 500,
		e.Code == "temporarily_unavailable", e.Code == "server_error":
		e.Detail = fmt.Sprintf("the authorization server answers %d %s", status, e.Code)
	case e.Code != "" || status == http.StatusUnauthorized || status == http.StatusForbidden:
		e.Refused = true
		if e.Code == "" {
			e.Code = fmt.Sprint(status)
		}
	default:
		e.Detail = fmt.Sprintf("the authorization server answers %d without a token", status)
	}
	return e
}

// translateSilence converts the error of a request that got no answer.
func translateSilence(endpoint string, err error, clean func(string) string) *Error {
	e := &Error{Err: probes.CleanError(clean(err.Error()), err)}
	server, invalid := url.Parse(endpoint)
	if invalid != nil || probes.IsProxyFailure(err) || errors.As(err, new(*net.DNSError)) {
		return e
	}

	op, _ := errors.AsType[*net.OpError](err)
	if probes.IsTimeout(err) || op != nil && op.Op == "dial" {
		e.unreachable = cmp.Or(server.Port(), "443")
	}
	if probes.IsTimeout(err) {
		text := server.Host + " does not answer"
		if op == nil {
			text += " the request in time"
		}
		e.Err = probes.CleanError(text, err)
	}
	return e
}
