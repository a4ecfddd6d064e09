package setup

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"text/template"

	"mailquorum/internal/providers"
)

// MailboxGrant lets an application use one mailbox of a Microsoft 365 tenant, and read some further ones. It opens no
// other.
type MailboxGrant struct {
	Tenant   string // its ID or one of its domains; in a national cloud, a URL that ends with either
	ClientID string // of the application; a GUID
	User     string // the mailbox's user principal name, by which Graph finds it
	Address  string // its mail address

	Further []string // the addresses of further shared mailboxes, which are also their user principal names
}

// The sources are learn.microsoft.com/exchange/permissions-exo/application-rbac and
// learn.microsoft.com/entra/identity/enterprise-apps/grant-admin-consent. The script uses only the Exchange module,
// because Graph's fails in the same session (microsoftgraph/msgraph-sdk-powershell, issue 3394).
// No value is in a comment, and none is in double quotes, where PowerShell would expand it.
//
//go:embed grant.ps1.tmpl
var grantScript string

// PowerShell ends a text in single quotes at a typographic quote too (about_Quoting_Rules).
var doubleQuotes = strings.NewReplacer("'", "''", "‘", "‘‘", "’", "’’", "‚", "‚‚", "‛", "‛‛")

var grantTemplate = template.Must(template.New("").Funcs(template.FuncMap{
	"quote":   func(s string) string { return "'" + doubleQuotes.Replace(s) + "'" },
	"literal": func(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }, // in OPATH
}).Parse(grantScript))

// exchangeEnvironments names the national clouds for Connect-ExchangeOnline, by the host at which they log in.
var exchangeEnvironments = map[string]string{
	"login.microsoftonline.us":         "O365USGovGCCHigh",
	"login.chinacloudapi.cn":           "O365China",
	"login.partner.microsoftonline.cn": "O365China",
}

// Name returns the name of the mailbox and its management scope, such as mailquorum-3f9a2c1d. It differs by
// address, because a tenant may have several domains. The script recognises its own work by it.
func (g MailboxGrant) Name() string {
	return fmt.Sprintf("mailquorum-%.4x", sha256.Sum256([]byte(strings.ToLower(g.Address))))
}

// TenantName returns the tenant's ID or domain, without the URL of its cloud.
func (g MailboxGrant) TenantName() string { return path.Base(g.Tenant) }

// ConsentLink returns the URL at which an administrator adds another tenant's application to this tenant.
func (g MailboxGrant) ConsentLink() string {
	authority := strings.TrimSuffix(g.Tenant, "/")
	if !strings.HasPrefix(authority, "https://") {
		authority = providers.Microsoft.OAuth.Authority + authority
	}
	return authority + "/adminconsent?client_id=" + url.QueryEscape(g.ClientID)
}

// grantedMailbox is one mailbox of the script.
type grantedMailbox struct {
	Name, User, Address string
	Sends               bool
}

// Script returns the PowerShell commands that make the grant, through RBAC for Applications. They are one
// block, so that an error stops them also when they are pasted. They were not tried on a real tenant.
func (g MailboxGrant) Script() string {
	values := struct {
		MailboxGrant
		Environment string
		Mailboxes   []grantedMailbox
	}{MailboxGrant: g}

	if u, err := url.Parse(g.Tenant); err == nil {
		values.Environment = exchangeEnvironments[strings.ToLower(u.Host)]
	}

	values.Mailboxes = []grantedMailbox{{Name: g.Name(), User: g.User, Address: g.Address, Sends: true}}
	for _, address := range g.Further {
		name := MailboxGrant{Address: address}.Name()
		if !slices.ContainsFunc(values.Mailboxes, func(m grantedMailbox) bool { return m.Name == name }) {
			values.Mailboxes = append(values.Mailboxes, grantedMailbox{Name: name, User: address, Address: address})
		}
	}

	var script strings.Builder
	_ = grantTemplate.Execute(&script, values) // cannot fail: the fields exist
	return script.String()
}
