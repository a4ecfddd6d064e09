package wizard

import (
	"net"
	"strings"

	"mailquorum/internal/config"
	"mailquorum/internal/providers"
)

// A further domain is often on the same servers as one that the file has. This file finds that domain's account, so
// that domain add can offer its settings.

// findExisting returns the first account of the file's domains that names its own servers and matches, or nil.
func (w *accountWizard) findExisting(matches func(*config.Account) bool) *config.Account {
	if w.former == nil {
		return nil
	}

	f := w.former.File
	for _, domain := range f.DomainNames() {
		a := f.Accounts[f.Domains[domain].Account]
		host, _, _ := net.SplitHostPort(a.IMAP)
		if known, _ := providers.Find(host); a.SMTP != "" && a.IMAP != "" && known.IMAP == "" && matches(a) {
			return a
		}
	}
	return nil
}

// suggestExistingServer returns the SMTP server of an existing account, or "". It suggests none without a terminal,
// because a guess must not decide where a password goes.
func (w *accountWizard) suggestExistingServer() string {
	if a := w.findExisting(func(*config.Account) bool { return true }); a != nil && isInteractive(w.cmd) {
		return strings.TrimSuffix(a.SMTP, ":"+config.SMTPPorts[0])
	}
	return ""
}

// findSameServers returns an existing account with the new one's servers, as far as those are known yet, or nil.
func (w *accountWizard) findSameServers() *config.Account {
	return w.findExisting(func(a *config.Account) bool {
		return isSameServer(w.flags.smtp, a.SMTP) && (w.flags.imap == "" || isSameServer(w.flags.imap, a.IMAP))
	})
}

// isSameServer reports whether an answer, which may lack a port, names the server at a host:port.
func isSameServer(answer, server string) bool {
	host, _, _ := net.SplitHostPort(server)
	return strings.EqualFold(answer, server) || strings.EqualFold(answer, host)
}

// findExistingTLSMode returns the TLS mode with which an existing account reaches the server at a host:port, or "".
func (w *accountWizard) findExistingTLSMode(server string) (mode config.TLSMode) {
	w.findExisting(func(a *config.Account) bool {
		mode = map[string]config.TLSMode{a.SMTP: a.SMTPTLS, a.IMAP: a.IMAPTLS}[server]
		return mode != ""
	})
	return mode
}
