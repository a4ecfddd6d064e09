package wizard

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"mailquorum/internal/config"
	"mailquorum/probes"
)

// FlagAccount is an account that flags and answers describe, so that there is no file in which to change it.
type FlagAccount struct {
	Name   string // in the sketch
	prefix string // of its flags
}

// NameFlags rewrites advice about an account's TLS settings, so that it names the flags in place of the file's fields.
func (a FlagAccount) NameFlags(advice string) string {
	for _, field := range []string{"ca_file", "server_name", "smtp_tls", "imap_tls"} {
		flag := "--" + a.prefix + strings.ReplaceAll(field, "_", "-")
		advice = strings.NewReplacer(field+":", flag, field, flag).Replace(advice)
	}
	return advice
}

// LoginAdvice is a sentence, without its period, on how to give a login name that is not the account's address.
func (a FlagAccount) LoginAdvice() string {
	return fmt.Sprintf("If the login name is not the address, start again with --%suser NAME --%[1]saddress ADDRESS",
		a.prefix)
}

func (w *accountWizard) checkTLSModes() error {
	for _, mode := range []string{w.flags.smtpTLS, w.flags.imapTLS} {
		switch config.TLSMode(mode) {
		case "", config.Implicit, config.StartTLS, config.Plain:
		default:
			return usageErrorf("%s and %s take implicit, starttls or plain, not %q",
				w.flag("smtp-tls"), w.flag("imap-tls"), mode)
		}
	}
	return nil
}

// askCertificate returns the account's fields that say which certificates to accept, and copies those beside the
// configuration. It asks only after a certificate was not accepted, and otherwise takes the flags.
func (w *accountWizard) askCertificate() (fields []string, err error) {
	a := &w.flags
	if same := w.findSameServers(); same != nil && a.caFile+a.serverName == "" && !w.asksForCertificate {
		if same.CAFile != "" {
			w.cmd.PrintErrf("These servers are in the file already, so their certificates are checked with %s.\n", same.CAFile)
		}
		return []string{"ca_file", same.CAFile, "server_name", same.ServerName}, nil
	}

	var certificates []byte
	q := question{flag: w.flag("ca-file"), text: "PEM file of the server's CA, or of its self-signed certificate"}
	q.check = func(path string) (err error) {
		certificates, err = readCertificates(path)
		return err
	}
	if a.caFile, err = w.askAboutCertificate(q, a.caFile, w.earlier.caFile); err != nil {
		return nil, err
	}

	q = question{flag: w.flag("server-name"), text: "Name in the certificate, if it is not that of the server"}
	q.check = func(name string) error {
		if !probes.ValidHost(name) {
			return errors.New("expected a host name such as mail.example.com")
		}
		return nil
	}
	if a.serverName, err = w.askAboutCertificate(q, a.serverName, w.earlier.serverName); err != nil {
		return nil, err
	}

	var file string
	if a.caFile != "" {
		file = a.prefix + "ca.pem"
		if w.former != nil {
			file = w.name + "-ca.pem"
		}
		w.sketch.AddFile(file, certificates)
	}
	return []string{"ca_file", file, "server_name", a.serverName}, nil
}

// readCertificates returns the content of a PEM file that holds a certificate.
func readCertificates(path string) ([]byte, error) {
	content, err := config.ReadFile(path)
	if err == nil && !x509.NewCertPool().AppendCertsFromPEM(content) {
		return nil, fmt.Errorf("%s holds no certificate: expected a line with BEGIN CERTIFICATE", path)
	}
	return content, err
}

// askAboutCertificate returns the value of an optional flag, which the user may change after a refused certificate.
func (w *accountWizard) askAboutCertificate(q question, flag, earlier string) (string, error) {
	if !w.asksForCertificate {
		if flag == "" {
			return "", nil
		}
		return q.ask(w.cmd, flag)
	}

	q.suggestion = cmp.Or(earlier, flag)
	q.text += " " + skipHint(q.suggestion)
	q.isOptional = true
	check := q.check
	q.check = func(answer string) error {
		if answer == noneAnswer {
			return nil
		}
		return check(answer)
	}

	answer, err := q.ask(w.cmd, "")
	if answer == noneAnswer {
		answer = ""
	}
	return answer, err
}
