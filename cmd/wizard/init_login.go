package wizard

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/pflag"
	"golang.org/x/crypto/bcrypt"

	"mailquorum/internal/config"
	"mailquorum/setup"
)

// loginFlags describe the login of the status page.
type loginFlags struct{ user, password, cert, key, host string }

func (o *loginFlags) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.user, "login-user", "", "user `NAME` of a login for the status page, which adds forms to it")
	f.StringVar(&o.password, "login-password", "", "its password, as `file:PATH` or env:NAME")
	f.StringVar(&o.cert, "login-cert", "", "PEM `FILE` of the login's certificate; without one, the login is on loopback")
	f.StringVar(&o.key, "login-key", "", "PEM `FILE` of that certificate's key; default: the same file")
	f.StringVar(&o.host, "login-host", "", "`NAME` at which people reach the login; default: the first in the certificate")
}

// The login's certificate and key are copied to these files, so that the service can read them.
const (
	loginCertFile = "web.crt"
	loginKeyFile  = "web.key"
)

// login is the login of the status page. The zero value means none.
type login struct {
	user      string
	hash      []byte // of the password
	cert, key []byte // in PEM; nil: the login is on loopback
	host      string // in the certificate
}

// ask asks for what the flags leave open. publicName is that of this host, or "".
func (o loginFlags) ask(cmd *Console, publicName string) (l login, err error) {
	for err = errBack; errors.Is(err, errBack); {
		l = login{}
		if l.user, err = o.askUser(cmd); err != nil || l.user == "" {
			continue
		}
		if l.hash, err = o.askPassword(cmd, l.user); err == nil {
			err = o.askCertificate(cmd, &l, publicName)
		}
	}
	return l, err
}

func (o loginFlags) askUser(cmd *Console) (string, error) {
	q := question{
		flag:       "--login-user",
		text:       "User name for the status page, to silence alerts there (Enter to skip)",
		isOptional: o == loginFlags{},
	}
	q.check = func(user string) error {
		if len(user) > 64 || strings.ContainsFunc(user, func(r rune) bool { return r == ':' || !unicode.IsPrint(r) }) {
			return errors.New("expected a name of at most 64 characters, without a colon")
		}
		return nil
	}
	return q.ask(cmd, o.user)
}

// askPassword returns the password's hash. A password that is typed is asked for twice, because nothing else tries it.
func (o loginFlags) askPassword(cmd *Console, user string) ([]byte, error) {
	q := question{flag: "--login-password", text: "New password for " + user}
	q.check = func(password string) error {
		if len(password) < 8 || len(password) > 72 { // bcrypt reads no more
			return errors.New("expected 8 to 72 characters")
		}
		if o.password != "" {
			return nil
		}

		again, err := readAnswer(cmd, "The same password again", "", true)
		if err == nil && again != password {
			err = errors.New("the two passwords differ")
		}
		return err
	}

	password, err := q.askSecret(cmd, o.password)
	if err != nil {
		return nil, err
	}
	return bcrypt.GenerateFromPassword([]byte(password.RevealValue()), bcrypt.DefaultCost)
}

// askCertificate sets the login's certificate, key and host, unless the user has no certificate.
func (o loginFlags) askCertificate(cmd *Console, l *login, publicName string) error {
	q := question{
		flag:       "--login-cert",
		text:       "PEM file of a certificate for this host (Enter to log in only on this host, or through SSH)",
		isOptional: o.key+o.host == "",
	}
	q.check = func(path string) (err error) {
		l.cert, err = readCertificates(path)
		return err
	}
	certPath, err := q.ask(cmd, o.cert)
	if err != nil || certPath == "" {
		l.cert = nil
		return err
	}

	var leaf *x509.Certificate
	q = question{flag: "--login-key", text: "PEM file of its key", suggestion: certPath}
	q.check = func(path string) (err error) {
		if l.key, err = config.ReadFile(path); err != nil {
			return err
		}
		pair, err := tls.X509KeyPair(l.cert, l.key)
		if leaf = pair.Leaf; err != nil {
			return fmt.Errorf("%s does not hold the private key of the first certificate in %s", path, certPath)
		}
		return nil
	}
	if _, err := q.ask(cmd, o.key); err != nil {
		return err
	}

	q = question{flag: "--login-host", text: "Name at which people reach this host", check: leaf.VerifyHostname}
	for _, name := range append([]string{publicName}, leaf.DNSNames...) {
		if !strings.Contains(name, "*") && leaf.VerifyHostname(name) == nil {
			q.suggestion = cmp.Or(q.suggestion, name)
		}
	}
	l.host, err = q.ask(cmd, o.host)
	return err
}

// addTo adds the login's files to a sketch, and returns its fields for the section http. The login takes the first
// free port above that of the status page.
func (l login) addTo(s *setup.Sketch, statusPage string) (setup.Fields, error) {
	if l.user == "" {
		return nil, nil
	}

	text := "# The users of the status page. For another one's hash, run `htpasswd -nBC 10 NAME`.\n" +
		"# That program is in the package apache2-utils, or httpd-tools on Red Hat.\n" +
		fmt.Sprintf("basic_auth_users:\n  %q: %q\n", l.user, l.hash)
	host := "127.0.0.1"
	if l.cert != nil {
		host = ""
		text += fmt.Sprintf("tls_server_config: {cert_file: %s, key_file: %s}\n", loginCertFile, loginKeyFile)
		s.AddFile(loginCertFile, l.cert)
		s.AddFile(loginKeyFile, l.key)
	}
	s.AddFile(setup.LoginFile, []byte(text))

	port, err := findFreePort(host, statusPage)
	fields := setup.NewFields("login_listen", net.JoinHostPort(host, port))
	if l.cert != nil {
		fields = append(fields, setup.NewFields("url", "https://"+net.JoinHostPort(l.host, port))...)
	}
	return fields, err
}

// findFreePort returns the first port above that of an address at which this machine can listen on host.
func findFreePort(host, address string) (port string, err error) {
	_, port, _ = net.SplitHostPort(address)
	first, _ := strconv.Atoi(port)
	for n := first + 1; n <= first+20; n++ {
		var l net.Listener
		if l, err = net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(n))); err == nil {
			return strconv.Itoa(n), l.Close()
		}
	}
	return "", fmt.Errorf("no port is free for the login: %w. Choose another with --listen HOST:PORT", err)
}

// describeLogin returns sentences that say how to reach the login of a file from init, or none if it has no login.
func describeLogin(h setup.LocalHost, n *config.Node) []string {
	address := n.File.HTTP.LoginListen
	_, port, _ := net.SplitHostPort(address)
	switch {
	case address == "":
		return nil
	case config.IsLoopbackAddress(address):
		return []string{
			fmt.Sprintf("Log in at %s for the forms. From another machine, first run:", n.LoginURL()),
			fmt.Sprintf("  ssh -L %s:%s %s", port, address, cmp.Or(n.File.Receiver.Name, "THIS-HOST")),
		}
	}
	return []string{
		fmt.Sprintf("Open port %s in the firewall, and log in at %s for the forms.", port, n.LoginURL()),
		fmt.Sprintf("When you renew the certificate, replace %s and %s.", h.ConfigPath(loginCertFile), loginKeyFile),
	}
}
