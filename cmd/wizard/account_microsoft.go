package wizard

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"mailquorum/internal/config"
	"mailquorum/setup"
)

const guid = `[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`

var (
	guidPattern   = regexp.MustCompile(`(?i)^` + guid + `$`)
	tenantPattern = regexp.MustCompile(`(?i)^(` + guid + `|([a-z0-9][a-z0-9-]*\.)+[a-z][a-z0-9-]*)$`)
	cloudPattern  = regexp.MustCompile(`^https://[A-Za-z0-9.-]+(?::\d+)?/([^/]+)/?$`)
)

// checkClientID checks the ID of an application at Microsoft. The error does not show it, because it may be the secret.
func checkClientID(id string) error {
	if !guidPattern.MatchString(id) {
		return errors.New("expected the Application (client) ID, " +
			"which is a GUID such as 00001111-aaaa-2222-bbbb-3333cccc4444")
	}
	return nil
}

// checkTenant checks the flag for the tenant, if it is set.
func (w *accountWizard) checkTenant() error {
	tenant := w.flags.oauth.tenant
	if match := cloudPattern.FindStringSubmatch(tenant); match != nil {
		tenant = match[1]
	}
	if tenant == "" || tenantPattern.MatchString(tenant) {
		return nil
	}
	return usageErrorf(
		"%s: expected the tenant's GUID, one of its domains, or a national cloud's URL that ends with either, "+
			"such as https://login.microsoftonline.us/example.us", w.flag("tenant"))
}

// usesApplication reports whether the account reaches Graph as an application, which needs a grant for its mailbox.
func (w *accountWizard) usesApplication() bool {
	a := w.flags
	return w.provider.Graph != "" && a.smtp+a.imap == "" && a.oauth.method != string(config.WithBrowser)
}

// listApplications returns, by client ID, the first account of the file that reaches Graph with a certificate.
func (w *accountWizard) listApplications() map[string]string {
	if w.former == nil || !w.usesApplication() || w.flags.oauth.method != string(config.WithKey) {
		return nil
	}

	names := map[string]string{}
	for _, name := range w.former.File.AccountNames() {
		a := w.former.File.Accounts[name]
		if a.Graph != "" && a.OAuth.Method == config.WithKey {
			names[a.OAuth.ClientID] = cmp.Or(names[a.OAuth.ClientID], name)
		}
	}
	return names
}

// askClientID asks for the application, unless the file has only one and the flags bring no other key.
func (w *accountWizard) askClientID() (err error) {
	o := &w.flags.oauth
	known := slices.Sorted(maps.Keys(w.listApplications()))
	if o.clientID == "" && len(known) == 1 && (o.key == "" || w.findSharedKey(known[0]) != "") {
		o.clientID = known[0]
		return nil
	}

	q := question{flag: w.flag("client-id"), text: "Client ID of the application", suggestion: w.earlier.oauth.clientID}
	if w.provider.Graph != "" {
		q.check = checkClientID
	}
	if len(known) > 1 {
		q.text += " (the file has " + strings.Join(known, ", ") + ")"
	}
	o.clientID, err = q.ask(w.cmd, o.clientID)
	return err
}

// findSharedKey returns the name of the secret in which the file has an application's key. It returns "" if there
// is none, or if the flags bring another key.
func (w *accountWizard) findSharedKey(clientID string) string {
	account := w.listApplications()[clientID]
	if account == "" {
		return ""
	}

	name := cmp.Or(w.former.File.Accounts[account].OAuth.SecretName, account)
	if w.flags.oauth.key == "" {
		return name
	}
	if key, err := ReadSecretFlag(w.flags.oauth.key); err == nil &&
		key.RevealValue() == w.former.Secrets[name].RevealValue() {
		return name
	}
	return ""
}

// offerGrant shows the commands that open the mailbox to the application. It reports whether they are new.
func (w *accountWizard) offerGrant() (isNew bool, err error) {
	a := w.flags
	if w.showGrant == nil || !w.usesApplication() {
		return false, nil
	}

	grant := setup.MailboxGrant{
		Tenant:   cmp.Or(a.oauth.tenant, mailDomain(a.user), a.domain()),
		ClientID: a.oauth.clientID,
		User:     a.user,
		Address:  cmp.Or(a.address, a.user),
	}
	if w.findSharedKey(grant.ClientID) != "" {
		w.cmd.PrintErrf("It uses the application %s. In another tenant, that must be multi-tenant,\n"+
			"and the administrator first adds it with this link:\n%s\n", grant.ClientID, grant.ConsentLink())
	}
	return w.showGrant(grant)
}

// awaitGrant gives the user time to run the commands, where no question for a secret does.
func (w *accountWizard) awaitGrant() error {
	if !w.waitsForGrant {
		return nil
	}
	_, err := readAnswer(w.cmd, "Press Enter when the commands have run, and 30 minutes have passed", "", false)
	return err
}
