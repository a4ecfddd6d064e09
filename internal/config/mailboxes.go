package config

import (
	"cmp"
	"slices"
	"strings"

	"mailquorum/internal/roster"
)

// checkMailboxes checks a domain's further mailboxes. It returns the names of the valid ones, for File.account.
func (c expander) checkMailboxes(path, domain string, d *Domain) (names []string) {
	c.checkLength(path, len(d.Mailboxes), roster.MaxMailboxes-1)

	inside := c.f.Accounts[d.Account]
	own := []string{inside.Address, untaggedAddress(d.Address)}
	for _, login := range inside.Logins {
		own = append(own, login.Address)
	}

	var listed []string
	for i, name := range d.Mailboxes {
		at := index(path, i)
		if !strings.Contains(name, "@") {
			c.findAccount(at, name, mustRead)
		} else if inside.isApplication() {
			c.checkMailAddress(at, name)
			name = c.f.addSharedMailbox(name, d.Account)
		} else {
			c.errorf(at, "the account %s can open only its own mailbox, because it has no oauth with a key or a secret: "+
				"add an account for %s, and name that here", d.Account, quote(name))
			return nil // the same goes for any further address
		}

		a := c.f.account(name)
		if a == nil || c.hasFailed(at) {
			continue
		}

		isSame := func(address string) bool { return strings.EqualFold(address, a.Address) }
		switch {
		case slices.ContainsFunc(own, isSame):
			c.errorf(at, "%s is the domain's own account, which is tested anyway: remove it here", a.Address)
		case slices.ContainsFunc(listed, isSame):
			c.errorf(at, "%s is listed twice: remove one", a.Address)
		case domainOf(a.Address) != domain:
			c.errorf(at, "%s is not an address at %s: name a mailbox of that domain", a.Address, domain)
		default:
			listed = append(listed, a.Address)
			names = append(names, name)
		}
	}
	return names
}

// isApplication reports whether the account's credential belongs to no person, so that it may open other mailboxes.
func (a *Account) isApplication() bool { return a.OAuth != nil && a.OAuth.Method != WithBrowser }

// addSharedMailbox adds an account for an address that the application of another account reads, and returns its name.
// That does not depend on its place in the list, since the journal keeps it.
func (f *File) addSharedMailbox(address, owner string) (name string) {
	name = NameFrom(address)
	if len(address) > maxName || f.account(name) != nil {
		name = shorten(name, maxName, address)
	}

	a := *f.Accounts[owner]
	a.Owner = owner
	a.Username = address
	a.Address = address
	a.Logins = nil
	a.Folders = []string{"INBOX"} // the names and IDs of the owner's folders mean nothing here
	a.Junk = ""
	a.Sent = ""

	if f.sharedMailboxes == nil {
		f.sharedMailboxes = map[string]*Account{}
	}
	f.sharedMailboxes[name] = &a
	return name
}

// shorten returns at most n characters: the start of a name, and a digest of what it stands for.
func shorten(name string, n int, meaning string) string {
	mark := "-" + digest(meaning)[:6]
	return name[:min(len(name), n-len(mark))] + mark
}

// mailboxRouteName returns the name of the route from a sender to a further mailbox.
func mailboxRouteName(domain, from, to string) string {
	const room = roster.MaxName - len("d-123456-") // derivedName needs the rest
	suffix := "from-" + from + "-to-" + to
	if len(suffix) > room {
		suffix = shorten(suffix, room, suffix)
	}
	return derivedName(domain, suffix)
}

// account returns an account of the file, one that stands for a plain address, or nil.
func (f *File) account(name string) *Account {
	return cmp.Or(f.Accounts[name], f.sharedMailboxes[name])
}

// borrowCredential gives a plain address the credential of its owner. Only the owner warns of its expiry.
func (a *NodeAccount) borrowCredential(owner *NodeAccount) {
	a.SecretName = owner.SecretName
	a.Secret = owner.Secret
	a.Signer = owner.Signer
	a.TLS = owner.TLS
	a.IsElsewhere = owner.IsElsewhere
}

// TokenAccount returns the name of the account whose access tokens open this one. An application has one token for all
// its mailboxes, but a Google service account needs one for each user.
func (a *NodeAccount) TokenAccount() string {
	if a.Owner == "" || a.OAuth.isServiceAccount() {
		return a.Name
	}
	return a.Owner
}
