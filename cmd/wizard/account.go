package wizard

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"mailquorum/internal/config"
	"mailquorum/internal/providers"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/setup"
)

// AccountFlags describe a mail account, for init and for check without a file.
type AccountFlags struct {
	user, address, provider, smtp, imap, password string
	caFile, serverName, smtpTLS, imapTLS          string
	oauth                                         oauthFlags

	keyPath string // as it was typed, to suggest it again

	// Only an outside account has these.
	prefix    string // of its flags
	otherThan string // the domain that is watched
}

// oauthFlags describe how an account logs in without a password.
type oauthFlags struct{ method, graph, tenant, clientID, key, clientSecret, expires string }

// AddFlags adds the flags, such as --user and --smtp.
func (a *AccountFlags) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&a.user, "user", "", "login `NAME` of a dedicated test mailbox, usually its address")
	f.StringVar(&a.address, "address", "", "its mail `ADDRESS`, if that is not the login name")
	f.StringVar(&a.provider, "provider", "",
		"`NAME` of its provider, if the DNS does not reveal it: "+providers.MailboxNames())
	f.StringVar(&a.smtp, "smtp", "", "its submission server, as `HOST[:PORT]`")
	f.StringVar(&a.imap, "imap", "", "its IMAP server, as `HOST[:PORT]`; default: the host of --smtp, or ask")
	f.StringVar(&a.password, "password", "",
		"its password, as `file:PATH` or env:NAME; default: $MAILQUORUM_PASSWORD, or ask")
	f.StringVar(&a.caFile, "ca-file", "", "PEM `FILE` of the certificates to trust; default: the system's")
	f.StringVar(&a.serverName, "server-name", "", "`NAME` in the servers' certificates; default: their hosts")
	f.StringVar(&a.smtpTLS, "smtp-tls", "",
		"TLS `MODE` of --smtp: implicit, starttls, or plain for a server on this machine; default: one of the first two")
	f.StringVar(&a.imapTLS, "imap-tls", "", "TLS `MODE` of --imap: implicit, starttls or plain")

	o := &a.oauth
	f.StringVar(&o.method, "method", "",
		"`WAY` to log in at Microsoft (key, secret, browser) or Google (password, browser, key); "+
			"default: by the other flags, or the first")
	f.StringVar(&o.clientID, "client-id", "", "`ID` of your application at Microsoft (a GUID) or Google")
	f.StringVar(&o.key, "key", "",
		"its certificate with the private key, or a service account's key, as `file:PATH` or env:NAME")
	f.StringVar(&o.clientSecret, "client-secret", "", "its secret, as `file:PATH` or env:NAME")
	f.StringVar(&o.expires, "expires", "", "`DAY` on which that secret expires, such as 2028-03-31")
	f.StringVar(&o.tenant, "tenant", "",
		"`ID` (a GUID) or a domain of the Microsoft tenant, or its URL in a national cloud; default: the user's domain")
	f.StringVar(&o.graph, "graph", "", "`URL` of Microsoft Graph in a national cloud")
}

// addOutsideFlags adds the same flags with a prefix. The help lists only those that have a usage here.
func (a *AccountFlags) addOutsideFlags(cmd *cobra.Command, prefix string, usages map[string]string) {
	a.prefix = prefix

	var all pflag.FlagSet
	a.AddFlags(&all)
	all.VisitAll(func(f *pflag.Flag) {
		usage := usages[f.Name]
		cmd.Flags().AddFlag(&pflag.Flag{Name: prefix + f.Name, Value: f.Value, Usage: usage, Hidden: usage == ""})
	})
}

// isGiven reports whether any flag of the account is set.
func (a AccountFlags) isGiven() bool {
	return a != AccountFlags{prefix: a.prefix, otherThan: a.otherThan}
}

// passwordRef returns --password, or else the reference to $MAILQUORUM_PASSWORD if that is set. An outside
// provider never gets that password.
func (a AccountFlags) passwordRef() string {
	if a.password == "" && a.prefix == "" && os.Getenv("MAILQUORUM_PASSWORD") != "" {
		return "env:MAILQUORUM_PASSWORD"
	}
	return a.password
}

// accountWizard asks for all about an account that the flags leave open.
type accountWizard struct {
	cmd      *Console
	flags    AccountFlags
	earlier  AccountFlags // the answers of an attempt that failed, as suggestions
	name     string       // in the file
	sketch   *setup.Sketch
	provider providers.Provider  // zero: unknown
	servers  map[string][]string // the fields of those that were found, by protocol and name
	typed    *question           // for the account's secret, if that was typed

	asksForCertificate bool // an earlier attempt did not accept the server's

	former *setup.Draft // the file whose servers or application it can use; may be nil

	// These are for the mailbox of a domain at Microsoft 365.
	showGrant     func(setup.MailboxGrant) (isNew bool, err error) // may be nil
	waitsForGrant bool                                             // a canary follows
}

// flag returns how the command line spells a flag of the account.
func (w *accountWizard) flag(name string) string { return "--" + w.flags.prefix + name }

// AskAccount asks for what the flags leave open about a mailbox, and adds it to a sketch under that name.
func AskAccount(cmd *Console, s *setup.Sketch, name string, flags AccountFlags) error {
	var earlier AccountFlags
	for {
		attempt := setup.NewSketch(s.Host)
		answers, err := askAccount(cmd, attempt, name, flags, earlier)
		if !errors.Is(err, errBack) {
			s.AddAccountsOf(attempt)
			return err
		}
		earlier = answers
	}
}

// askAccount adds a mailbox to a sketch, and returns the flags with the answers, except for secrets.
func askAccount(cmd *Console, s *setup.Sketch, name string, flags, earlier AccountFlags) (AccountFlags, error) {
	w := &accountWizard{cmd: cmd, flags: flags, earlier: earlier, name: name, sketch: s}
	err := w.askUser()
	if err == nil {
		err = w.askMailbox()
	}
	return w.answers(), err
}

// answers returns what the next attempt should suggest. If this one has ended before the question about the server,
// that includes the answers of the attempt before.
func (w *accountWizard) answers() AccountFlags {
	if w.flags.provider+w.flags.smtp != "" {
		return w.flags
	}
	a := w.earlier
	a.user = cmp.Or(w.flags.user, a.user)
	return a
}

// askMailbox asks for all about a mailbox but its user, and adds it to the sketch.
func (w *accountWizard) askMailbox() error {
	for _, step := range []func() error{w.checkTLSModes, w.checkTenant, w.askProvider, w.chooseMethod, w.checkKind} {
		if err := step(); err != nil {
			return err
		}
	}
	w.warnOfTerms()

	servers, err := w.askServers()
	if err != nil {
		return err
	}

	trust, err := w.askCertificate()
	if err != nil {
		return err
	}

	a := w.flags
	fields := setup.NewFields(slices.Concat([]string{"username", a.user, "address", a.address}, servers, trust)...)
	if a.oauth.method == "password" {
		w.sketch.AddAccount(w.name, fields)
		return w.askPassword()
	}
	return w.askOAuth(fields)
}

// warnOfTerms warns if the terms of the account's provider forbid canaries.
func (w *accountWizard) warnOfTerms() {
	host, _, _ := strings.Cut(w.flags.smtp, ":")
	if p, _ := providers.Find(cmp.Or(w.provider.Name, host)); p.Terms != "" {
		w.cmd.PrintErrf("Warning: %s, so it may close this account. Prefer a provider that allows automated test messages.\n",
			p.Terms)
	}
}

func (a AccountFlags) domain() string { return mailDomain(cmp.Or(a.address, a.user)) }

// namesServers reports whether the flags name other servers than the provider's usual ones.
func (a AccountFlags) namesServers() bool { return a.smtp+a.imap+a.oauth.tenant != "" }

// checkKind refuses a way to log in that cannot work for this kind of account, before any secret is asked for.
func (w *accountWizard) checkKind() error {
	a := w.flags
	if err := providers.CheckAccount(a.domain(), a.oauth.method); err != nil && !a.namesServers() {
		return usageErrorf("%s: %w", w.flag("method"), err)
	}
	return nil
}

func (w *accountWizard) askUser() (err error) {
	q := question{
		flag:       w.flag("user"),
		text:       "Address of a test mailbox that nobody else uses",
		suggestion: w.earlier.user,
	}
	q.check = w.checkUser
	w.flags.user, err = q.ask(w.cmd, w.flags.user)
	return err
}

// checkUser checks the login name of a mailbox.
func (w *accountWizard) checkUser(user string) error {
	a := w.flags
	a.user = user

	switch {
	case !probes.ValidAddress(cmp.Or(a.address, user)):
		return fmt.Errorf("expected a mail address such as canary@example.com. If the login name differs, give %s and %s",
			w.flag("user"), w.flag("address"))
	case a.domain() == a.otherThan:
		return fmt.Errorf("expected an account at another provider, not one of %s", a.otherThan)
	case !a.namesServers():
		return providers.CheckAccount(a.domain(), "")
	}
	return nil
}

// askProvider finds the provider in the DNS, unless flags name it or the servers. It asks if the DNS does not tell.
func (w *accountWizard) askProvider() error {
	a := &w.flags
	if a.provider != "" {
		w.provider, _ = providers.Find(a.provider)
		if w.provider.IMAP == "" {
			return usageErrorf("%s: expected one of %s; or give %s and %s",
				w.flag("provider"), providers.MailboxNames(), w.flag("smtp"), w.flag("imap"))
		}
		return nil
	}
	if a.smtp+a.imap != "" {
		return nil
	}

	if p, _ := providers.Find(a.domain()); p.IMAP != "" {
		w.provider = p
		return nil
	}
	if last := cmp.Or(w.earlier.provider, w.earlier.smtp); last != "" && w.earlier.domain() == a.domain() {
		return w.askProviderOrServer(last)
	}

	survey, _ := providers.Survey(w.cmd.Context(), w.cmd.resolver(), a.domain()) // after a failure it names no provider
	switch {
	case survey.IsDirect:
	case survey.Mailbox == "", a.passwordRef() != "": // a guess must not decide where a password goes
		return w.askProviderOrServer(w.suggestExistingServer())
	default:
		w.cmd.PrintErrf("The DNS suggests that it is at %s. If not, give %s or %s.\n",
			providers.Title(survey.Mailbox), w.flag("provider"), w.flag("smtp"))
	}

	a.provider = survey.Mailbox
	w.provider, _ = providers.Find(a.provider)
	return nil
}

// askProviderOrServer takes one answer for the flag that it resembles.
func (w *accountWizard) askProviderOrServer(suggestion string) error {
	a := &w.flags
	q := question{
		flag:       w.flag("provider") + " or " + w.flag("smtp"),
		text:       "Its SMTP server, or its provider (microsoft, google, ...)",
		suggestion: suggestion,
	}
	q.check = func(answer string) error {
		if p, _ := providers.Find(answer); p.IMAP != "" {
			w.provider = p
			a.provider = p.Name
			return nil
		}

		_, err := w.findServer("smtp", answer)
		if err == nil {
			a.smtp = answer
		} else if !strings.Contains(answer, ".") {
			err = fmt.Errorf("expected a host name such as mail.example.com, or one of %s", providers.MailboxNames())
		}
		return err
	}

	_, err := q.ask(w.cmd, "")
	return err
}

// DescribeMethods lists the ways to log in at a provider, as lines for the terminal.
func DescribeMethods(p providers.Provider) string {
	text := "These are the ways to log in, with the best one first (/usr/share/doc/mailquorum/providers/" +
		p.Guide + " has the steps):\n"
	for i, m := range p.Methods {
		text += fmt.Sprintf("  %d %-9s %s\n", i+1, m.Name, m.Description)
	}
	return text + "If your organization allows none of them, see /usr/share/doc/mailquorum/providers/redirect.md.\n"
}

// chooseMethod sets the way to log in by the flags. Without any, it takes the one that needs the fewest answers.
func (w *accountWizard) chooseMethod() error {
	o := &w.flags.oauth
	p := w.provider
	isMicrosoft := p.Graph != ""

	switch {
	case len(p.Methods) == 0 && *o != oauthFlags{}:
		return usageErrorf("the flags for OAuth need %s microsoft or %[1]s google", w.flag("provider"))
	case len(p.Methods) == 0:
		o.method = "password"
		return nil
	case o.method != "":
	case o.key != "":
		o.method = "key"
	case isMicrosoft && o.clientSecret != "":
		o.method = "secret"
	case isMicrosoft:
		o.method = "key"
		w.explainMethod("an application's certificate")
	case o.clientID+o.clientSecret != "":
		o.method = "browser"
	default:
		o.method = "password"
		w.explainMethod("a password")
	}

	var names []string
	for i, m := range p.Methods {
		if o.method == m.Name || o.method == strconv.Itoa(i+1) {
			o.method = m.Name
			return nil
		}
		names = append(names, m.Name)
	}
	return usageErrorf("%s: with %s, expected one of %s", w.flag("method"), p.Name, strings.Join(names, ", "))
}

func (w *accountWizard) explainMethod(credential string) {
	if isInteractive(w.cmd) && len(w.listApplications()) == 0 {
		w.cmd.PrintErrf("It logs in with %s. "+
			"For the steps, and for other ways\n(%s), see /usr/share/doc/mailquorum/providers/%s.\n",
			credential, w.flag("method"), w.provider.Guide)
	}
}

// askServers returns the account's fields for its servers. Those of a known provider need none.
func (w *accountWizard) askServers() (fields []string, err error) {
	a := &w.flags
	if byAddress, _ := providers.Find(a.domain()); byAddress.Name != w.provider.Name {
		fields = []string{"provider", w.provider.Name}
	}
	if w.provider.Name != "" && a.smtp+a.imap == "" {
		return slices.Concat(fields, findProviderFields(w.cmd, w.provider), []string{"graph", a.oauth.graph}), nil
	}

	smtp, err := w.askServer("smtp", &a.smtp, cmp.Or(w.earlier.smtp, w.provider.SMTP))
	if err != nil {
		return nil, err
	}

	suggestion := cmp.Or(w.earlier.imap, w.provider.IMAP)
	if same := w.findSameServers(); same != nil {
		suggestion = cmp.Or(w.earlier.imap, strings.TrimSuffix(same.IMAP, ":"+config.IMAPPorts[0]))
	}
	if a.imap == "" && suggestion == "" && w.provider.Name == "" {
		a.imap = w.guessIMAPServer()
	}
	imap, err := w.askServer("imap", &a.imap, suggestion)
	return slices.Concat(fields, smtp, imap), err
}

// guessIMAPServer returns the IMAP server that goes with the SMTP server's name, if it answers. Else it returns "".
func (w *accountWizard) guessIMAPServer() string {
	hosts := []string{w.flags.smtp}
	if domain, found := strings.CutPrefix(w.flags.smtp, "smtp."); found && strings.Contains(domain, ".") {
		hosts = []string{"imap." + domain, w.flags.smtp}
	}

	for _, host := range hosts {
		if strings.Contains(host, ":") {
			return "" // with a port of its own, the usual ones are unlikely
		}
		if _, err := w.findServer("imap", host); err == nil {
			return host
		}
	}
	return ""
}

// findServer is findServerFields, but tries a server that answers only once.
func (w *accountWizard) findServer(protocol, server string) ([]string, error) {
	key := protocol + " " + server
	if fields, isKnown := w.servers[key]; isKnown {
		return fields, nil
	}

	mode := w.flags.smtpTLS
	if protocol == "imap" {
		mode = w.flags.imapTLS
	}
	fields, err := findServerFields(w.cmd, protocol, server, cmp.Or(config.TLSMode(mode), w.findExistingTLSMode(server)))
	if err != nil {
		return nil, err
	}
	if w.servers == nil {
		w.servers = map[string][]string{}
	}
	w.servers[key] = fields
	return fields, nil
}

// askServer asks for a server, finds its port and TLS mode, and returns the account's fields for it.
func (w *accountWizard) askServer(protocol string, address *string, suggestion string) ([]string, error) {
	var fields []string
	label := strings.ToUpper(protocol)

	q := question{flag: w.flag(protocol), text: label + " server of the account", suggestion: suggestion}
	q.check = func(answer string) (err error) {
		fields, err = w.findServer(protocol, answer)
		return err
	}

	var err error
	*address, err = q.ask(w.cmd, *address)
	return fields, err
}

func (w *accountWizard) askPassword() error {
	if w.provider.Advice != "" {
		w.cmd.PrintErrln(w.provider.Advice)
	}

	q := question{flag: w.flag("password"), text: "Password of " + w.flags.user}
	return w.addSecret(w.name, q, w.flags.passwordRef())
}

func (w *accountWizard) addSecret(name string, q question, ref string) error {
	s, err := q.askSecret(w.cmd, ref)
	w.sketch.AddSecret(config.SecretsDir, name, s)
	if ref == "" && name == w.name {
		w.typed = &q
	}
	return err
}

// askSecretAgain replaces the secret that was typed, and keeps all other answers. It reports whether it got one.
func (w *accountWizard) askSecretAgain() (isReplaced bool, err error) {
	if w.typed == nil {
		return false, nil
	}

	q := *w.typed
	q.text += " (or Enter to change the other answers)"
	q.isOptional = true
	s, err := q.askSecret(w.cmd, "")
	if err != nil || s.Empty() {
		return false, err
	}

	w.sketch.AddSecret(config.SecretsDir, w.name, s)
	return true, nil
}

// askOAuth asks for the credentials of the method, and adds the account with its other fields.
func (w *accountWizard) askOAuth(fields setup.Fields) error {
	o := &w.flags.oauth
	isMicrosoft := w.provider.Graph != ""
	if isMicrosoft || o.method == "browser" {
		if err := w.askClientID(); err != nil {
			return err
		}
	}

	sharedKey := w.findSharedKey(o.clientID)
	section := setup.NewFields("method", o.method, "tenant", o.tenant, "client_id",
		o.clientID, "secret_name", sharedKey, "expires", o.expires)
	w.sketch.AddAccount(w.name, append(fields, "oauth: "+section.String()))

	isNewGrant, err := w.offerGrant()
	if hasSecret := sharedKey+o.key+o.clientSecret != ""; err == nil && isNewGrant && hasSecret {
		err = w.awaitGrant()
	}
	if err != nil || sharedKey != "" {
		return err
	}

	clientSecret := question{flag: w.flag("client-secret"), text: "Client secret"}
	switch o.method {
	case "key":
		return w.askKey()
	case "secret":
		return w.addSecret(w.name, clientSecret, o.clientSecret)
	}

	if !isMicrosoft || o.clientSecret != "" { // Microsoft's desktop applications have none
		if err := w.addSecret(w.name+config.ClientSecretSuffix, clientSecret, o.clientSecret); err != nil {
			return err
		}
	}
	return w.signIn()
}

// askKey asks for the path of a key, because nobody can type one.
func (w *accountWizard) askKey() error {
	q := question{flag: w.flag("key"), text: "Path of the key file (PEM or JSON)", suggestion: w.earlier.keyPath}
	q.check = func(answer string) error {
		if w.flags.oauth.key == "" {
			w.flags.keyPath = strings.TrimPrefix(answer, "file:")
			answer = "file:" + w.flags.keyPath
		}
		key, err := ReadSecretFlag(answer)
		w.sketch.AddSecret(config.SecretsDir, w.name, key)
		return err
	}

	_, err := q.ask(w.cmd, w.flags.oauth.key)
	return err
}

// signIn gets a refresh token for the account, which is the sketch's last.
func (w *accountWizard) signIn() error {
	s := w.sketch
	s.AddSecret(setup.HostSecretsDir, w.name, secret.New("none yet"))
	d, err := s.ReadAccountAlone(w.name)
	if err != nil {
		return err
	}

	grant, err := SignIn(w.cmd, d.Accounts[w.name])
	s.AddSecret(setup.HostSecretsDir, w.name, grant.RefreshToken)
	return err
}
