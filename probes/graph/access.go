package graph

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/probes/transcript"
)

// tenantWideRole matches the application permissions of Entra that open every mailbox of a tenant
// (learn.microsoft.com/graph/permissions-reference). IMAP.AccessAsApp and SMTP.SendAsApp are not among
// them: they open only the mailboxes that Exchange has granted.
var tenantWideRole = regexp.MustCompile(
	`^(Mail(-Advanced|boxSettings|boxFolder|boxItem)?(\.[A-Za-z]{1,20}){1,3}|full_access_as_app)$`)

// TenantWideRoles returns the sorted roles in an access token of Entra that open every mailbox. It does not
// verify the token, and returns nil for one that is no JWT (RFC 7519). Grants that were made in Exchange, with
// RBAC for Applications, are not in a token: see TryMailbox.
func TenantWideRoles(token secret.Secret) []string {
	var claims struct {
		jwt.RegisteredClaims
		Roles []string
	}
	if _, _, err := jwt.NewParser().ParseUnverified(token.RevealValue(), &claims); err != nil {
		return nil
	}

	roles := slices.DeleteFunc(claims.Roles, func(role string) bool { return !tenantWideRole.MatchString(role) })
	slices.Sort(roles)
	return roles
}

// Access is Graph's answer to a request for a mailbox.
type Access string

// The answers.
const (
	AccessOpen    Access = "open"
	AccessRefused Access = "refused"
	AccessMissing Access = "no such mailbox"
	AccessUnknown Access = "unknown" // Graph was not reached, or gave another answer
)

// missingMailboxCodes are the errors for a user who does not exist, or has no mailbox in Exchange Online.
const missingMailboxCodes = "ErrorInvalidUser ErrorNonExistentMailbox MailboxNotEnabledForRESTAPI ResourceNotFound"

// TryMailbox asks with an account's token for the ID of a user's inbox (mailfolder-get), so it reads no mail
// and changes nothing. It uses Address, Tokens, TLSConfig, Dial and Watchdog, which limits the request. The
// error is nil only for AccessOpen.
func TryMailbox(ctx context.Context, cfg reader.Config, user string) (Access, *probes.Error) {
	c := &client{
		address:  cfg.Address,
		user:     user,
		tokens:   cfg.Tokens,
		tls:      cfg.TLSConfig,
		dial:     cfg.Dial,
		timeout:  cmp.Or(cfg.Watchdog, smtp.DefaultTimeout),
		throttle: new(throttle),
		tap:      transcript.New(transcript.HTTP),
	}
	defer c.close()

	_, f := c.call(ctx, http.MethodGet, c.userURL("/mailFolders/inbox?$select=id"), nil)
	switch {
	case f == nil:
		return AccessOpen, nil
	case f.status() == http.StatusForbidden && f.code == "erroraccessdenied": // a proxy's 403 proves nothing
		return AccessRefused, &f.probe
	case slices.Contains(strings.Fields(strings.ToLower(missingMailboxCodes)), f.code):
		return AccessMissing, &f.probe
	}
	return AccessUnknown, &f.probe
}
