package wizard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/agent"
	"mailquorum/internal/config"
	"mailquorum/internal/providers"
	"mailquorum/internal/replace"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/control"
	"mailquorum/setup"
)

// The names that init gives.
const (
	insideAccount = "inside"
	relayName     = "relay"
	pagerName     = "on-call"
	roomName      = "room"
	ticketsName   = "tickets"
)

// Init holds the flags of the command init.
type Init struct {
	domainFlags
	name, region, listen, receiver         string
	pagerKey, pagerURL, ticketsTo, deadMan string
	outside                                [2]AccountFlags
	chat                                   chatFlags
	login                                  loginFlags
	noControls                             bool
}

// AddFlags adds the flags of init to a command, except those for File and Deadline.
func (o *Init) AddFlags(cmd *cobra.Command) {
	o.domainFlags.AddFlags(cmd)
	o.outside[0].addOutsideFlags(cmd, "outside-", map[string]string{
		"provider": "`NAME` of a relay: " + relayChoices(),
		"smtp":     "or its submission server, as `HOST[:PORT]`",
		"user":     "login `NAME` at the relay, the address of an outside mailbox, or " + noneAnswer,
		"password": "its password, as `file:PATH` or env:NAME",
		"address":  "the relay's sender `ADDRESS`, outside the monitored domain",
	})
	o.outside[1].addOutsideFlags(cmd, "outside2-", map[string]string{
		"user":     "login `NAME` of a second outside account, at a third provider",
		"password": "its password, as `file:PATH` or env:NAME",
	})

	f := cmd.Flags()
	f.StringVar(&o.receiver, "receiver", "",
		"public `NAME` at which this host receives outbound test messages on port 25, or none")
	f.StringVar(&o.name, "name", "",
		"`NAME` of the monitor, which cannot change later; default: one such as monitor-3f9a2c")
	f.StringVar(&o.region, "region", "", "`NAME` of this host's region, such as eu-west; default: the host's name")
	f.StringVar(&o.listen, "listen", config.DefaultListen, "`HOST:PORT` of the status page and the metrics")
	f.StringVar(&o.pagerKey, "pagerduty-key", "", "integration key of the Events API v2, as `file:PATH` or env:NAME")
	f.StringVar(&o.pagerURL, "pagerduty-url", "", "`URL` of that API, such as https://events.eu.pagerduty.com")
	f.StringVar(&o.ticketsTo, "tickets-to", "",
		"mail `ADDRESS` for tickets, which report problems that can wait until the morning")
	o.chat.addFlags(f)
	o.login.addFlags(f)
	f.StringVar(&o.deadMan, "dead-man", "", "URL of a dead-man switch, as `file:PATH` or env:NAME")
	f.BoolVar(&o.noControls, "no-controls", false,
		"do not use the resolvers of Cloudflare, Quad9 and OpenDNS to test this host's own network")
}

// relayChoices lists the answers that name a well-known relay.
func relayChoices() string {
	var choices []string
	for _, p := range providers.Relays() {
		if p.SMTP == "" { // each of its regions has its own server
			p.Name += ":REGION"
		}
		choices = append(choices, p.Name)
	}
	return strings.Join(choices, ", ")
}

// Run asks for the setup of a new monitor, and writes its file and secrets. It changes nothing on a host that is set
// up already.
func (o Init) Run(cmd *Console) error {
	h, err := setup.OpenLocalHost(o.File)
	if err != nil {
		return err
	}
	if isSetUp, err := o.checkFresh(cmd, h); isSetUp || err != nil {
		return err
	}

	err = cmp.Or(o.checkFlags(), checkNameFlag("region", o.region, "eu-west"), checkNameFlag("name", o.name, "acme"))
	if err != nil {
		return err
	}
	deadMan, err := o.readDeadMan(cmd)
	if err != nil {
		return err
	}

	w := &domainWizard{domainFlags: o.domainFlags, cmd: cmd, host: h, sketch: setup.NewSketch(h.Host)}
	w.region = h.State.RegionName(cmp.Or(o.region, setup.DefaultRegion()))
	w.showGrant = func(grant setup.MailboxGrant) error { return o.saveGrant(cmd, grant) }
	receiver, err := o.askPath(w)
	if err != nil {
		return err
	}

	addPathComments(w)
	if err := o.askAlerts(w); err != nil {
		return err
	}
	addDeadMan(w.sketch, deadMan)
	if err := o.askHTTP(w, receiver); err != nil {
		return err
	}
	o.addSettings(w, receiver)

	if err := w.finish(); err != nil || o.dryRun {
		return err
	}
	if err := h.StartAlone(h.State, w.draft); err != nil {
		return err
	}
	if err := w.sketch.Write(); err != nil {
		return err
	}

	o.writeNextSteps(w)
	return nil
}

// askPath sets up the domain's mailbox and its outside ends. It returns this host's public name, or "".
func (o Init) askPath(w *domainWizard) (receiver string, err error) {
	if err := w.addMailbox(AccountFlags{}, func(string) (string, error) { return insideAccount, nil }); err != nil {
		return "", err
	}

	if !o.outside[0].isGiven() && isInteractive(w.cmd) {
		w.cmd.PrintErrf("\nTo monitor inbound mail, test messages must come from another provider.\n"+
			"Give the address of a mailbox there, an SMTP server, or one of these relays:\n%s.\n", relayChoices())
	}
	if err := w.addOutsideAccount(o.outside[0]); err != nil {
		return "", err
	}

	if o.outside[1].isGiven() {
		if err := w.addOutsideAccount(o.outside[1]); err != nil {
			return "", err
		}
	}
	return w.addReceiver(o.receiver)
}

// saveGrant writes the commands for Microsoft 365 to the working directory, because they would fill the screen.
// It prints them if nobody sits at that screen, or if it must not or cannot write.
func (o Init) saveGrant(cmd *Console, grant setup.MailboxGrant) error {
	path := grant.Name() + ".ps1"
	if o.dryRun || !isInteractive(cmd) || replace.File(path, []byte(grant.Script())) != nil {
		return printGrant(cmd, grant)
	}

	cmd.PrintErrf("Wrote %s, which creates the mailbox and lets the\n"+
		"application use only that one. Run it in PowerShell now, as an administrator.\n"+
		"Then wait 30 minutes. If you go on sooner, access can take up to two hours.\n", path)
	return nil
}

// checkFresh reports whether the host is set up already. It fails if that setup contradicts the flags,
// or if the port of a new one is taken.
func (o Init) checkFresh(cmd *Console, h setup.LocalHost) (isSetUp bool, err error) {
	if h.HasOnlyJoined(h.State) {
		return true, fmt.Errorf("this host has joined %s, so it needs no file", h.State.Newest.Roster.Cluster)
	}

	if _, err := os.Lstat(h.File); errors.Is(err, fs.ErrNotExist) {
		l, err := net.Listen("tcp", o.listen)
		if err != nil {
			return false, fmt.Errorf("%w. Choose another with --listen HOST:PORT", err)
		}
		return false, l.Close()
	}

	d, err := h.ReadOwnDraft()
	if err != nil {
		return true, err
	}

	hasUser := func(a *config.Account) bool { return a.Username == o.account.user }
	if o.account.user != "" && !slices.ContainsFunc(slices.Collect(maps.Values(d.File.Accounts)), hasUser) {
		return true, fmt.Errorf("%s exists, and has no account %s. Add it there, and run `%s`",
			h.File, o.account.user, h.Command("apply"))
	}

	fmt.Fprintf(cmd.OutOrStdout(),
		"This host is already set up, so nothing was changed. To change it, edit %s and run `%s`.\n",
		h.File, h.Command("apply"))
	return true, nil
}

// addPathComments says in the file how to add what the domain's path lacks. It follows the domain's last field.
func addPathComments(w *domainWizard) {
	s := w.sketch
	senders, receivers := w.countOutside()
	if w.domain.Gateway != "" && w.domain.Bypass == "" && senders > 0 {
		s.AddLine("    # To tell whether the gateway or the provider holds mail, " +
			"see /usr/share/doc/mailquorum/providers/mimecast.md, and add:")
		s.AddLine("    # bypass: %s", suggestBypass(w))
	}

	if w.draft.File.Accounts[insideAccount].Provider == providers.Microsoft.Name {
		s.AddLine("    # One mailbox misses outages of other mailboxes' servers. Grant ServiceHealth.Read.All for")
		s.AddLine("    # Microsoft's own notices, and list shared mailboxes, which need no licence, under `mailboxes`.")
		s.AddLine("    # See /usr/share/doc/mailquorum/providers/microsoft-365.md.")
	}

	switch senders {
	case 0:
		s.AddAccountComment("To monitor inbound mail, fill in this relay, put its password into secrets/relay,")
		s.AddAccountComment("and set `outside: [" + strings.Join(append([]string{relayName}, w.domain.Outside...), ", ") +
			"]` under the domain:")
		s.AddAccountComment("relay: {username: NAME, address: canary@example.net, smtp: smtp.example.net}")
	case 1:
		s.AddLine("\n# With one sender, an alert cannot always say whether the sender or the domain is at fault.")
		s.AddLine("# Add a second one under accounts and in outside, at a third provider.")
	}

	if receivers == 0 {
		s.AddLine("\n# To monitor outbound mail, open port 25, add regions to the domain's outside, " +
			"and give this host's public name:")
		s.AddLine("# receiver: {name: mon1.example.net}")
	}
}

// suggestBypass returns the address at which the mailbox may get mail past the gateway. It can have a placeholder.
func suggestBypass(w *domainWizard) string {
	inside := w.draft.File.Accounts[insideAccount]
	local, _, _ := strings.Cut(inside.Address, "@")
	p, _ := providers.Find(inside.Provider)
	if p.Name == providers.Microsoft.Name && w.survey.Tenant != "" {
		return local + "@" + w.survey.Tenant
	}
	return local + "@" + strings.Replace(cmp.Or(p.Bypass, "direct.DOMAIN"), "DOMAIN", w.name, 1)
}

// askHTTP asks for a login, and adds the section http unless it would have only defaults.
func (o Init) askHTTP(w *domainWizard, receiver string) error {
	login, err := o.login.ask(w.cmd, receiver)
	if err != nil {
		return err
	}
	fields, err := login.addTo(w.sketch, o.listen)
	if err != nil {
		return err
	}

	comment := "# The status page has forms at login_listen, for the users in " + setup.LoginFile + ".\n"
	if fields == nil {
		comment = ""
	}
	if o.listen != config.DefaultListen {
		fields = append(setup.NewFields("listen", o.listen), fields...)
	}
	if fields != nil {
		w.sketch.AddLine("\n%shttp: %s", comment, fields)
	}
	return nil
}

func (o Init) addSettings(w *domainWizard, receiver string) {
	s := w.sketch
	if !o.noControls {
		if resolvers := findControls(w.cmd.Context(), w.cmd.Network.Dial); len(resolvers) > 0 {
			s.AddLine("\n# Each region queries these public resolvers to check that its own network works.\ncontrols: [%s]",
				strings.Join(resolvers, ", "))
		}
	}

	addZone(s)

	// In the file, the name outlasts the loss of the host's state.
	name := setup.NewMonitorName(roster.GenerateKey().Public())
	if w.host.State.Newest != nil {
		name = w.host.State.Newest.Roster.Cluster
	}
	s.AddLine("\n# The monitor's name. Do not change it, because it is part of the key that identifies each alert.\n%s",
		setup.NewFields("name", cmp.Or(o.name, name))[0])

	regions := strings.ReplaceAll(setup.SuggestRegions(w.region, receiver, nil), "\n", "\n# ")
	s.AddLine("\n# A single host can mistake its own problems for an outage. " +
		"To avoid that, list three regions and run: mailquorum region add")
	s.AddLine("# %s", regions)
}

// publicResolvers are in three networks, none of which hosts mailboxes: Cloudflare, Quad9 and OpenDNS.
var publicResolvers = []string{"1.1.1.1", "9.9.9.9", "208.67.222.222"}

// findControls returns the resolvers that answer, as controls. A blocked one would make the region abstain in
// an outage.
func findControls(ctx context.Context, dial probes.DialFunc) (controls []string) {
	var targets []control.Target
	for _, address := range publicResolvers {
		targets = append(targets, control.Target{Name: address, Kind: control.DNS, Address: config.WithPort(address, "53")})
	}

	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	for _, result := range agent.CheckControls(ctx, control.Checker{Dial: dial}, targets) {
		if result.Passed {
			controls = append(controls, "dns://"+result.Name)
		}
	}
	return controls
}

func (o Init) writeNextSteps(w *domainWizard) {
	out, h, n := w.cmd.OutOrStdout(), w.host, w.node()
	fmt.Fprintf(out, "\nWrote %s, with its secrets beside it.\nStart the monitor:\n\n  %s\n\n", h.File, h.StartCommand())

	first := n.File.Services[0] // inbound mail, if that is monitored
	fmt.Fprintf(out, "An outage of %s mail %s.\n", first.Path.Direction, n.File.DescribeAlert(first))
	fmt.Fprintf(out, "Status page: %s.", n.LocalURL)
	if len(n.Destinations) > 0 {
		fmt.Fprint(out, " For a test alert: ", h.Command("alert test"))
	}
	fmt.Fprintln(out)

	gaps := slices.Concat(describeLogin(h, n), describeAlerts(n.File), w.describeGaps())
	if len(n.File.Alerts.Ticket) == 0 {
		gaps = append(gaps, "Nobody is notified of slow mail or a full disk until you add an address for tickets.")
	}
	if n.File.DeadMan == nil {
		gaps = append(gaps, "Until you add a dead-man switch, nobody is notified if this host goes down.")
	}
	if !o.noControls && len(n.Controls) == 0 {
		gaps = append(gaps,
			"No public resolver answers here, so it cannot test this host's own network. Add `controls` to the file.")
	}

	for _, gap := range gaps {
		fmt.Fprintln(out, gap)
	}
	fmt.Fprintf(out, "The file's comments show how to add more. After an edit: %s\n", h.Command("apply"))
}
