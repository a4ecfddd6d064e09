package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/mitchellh/go-wordwrap"

	"mailquorum/internal/providers"
	"mailquorum/probes"
)

// write writes the report for people.
func (r domainReport) write(w io.Writer) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "Mail to %s, according to the DNS:\n", r.Name)
	for _, mx := range r.MX {
		fmt.Fprintf(t, "  MX %d\t%s\n", mx.Preference, mx.Host)
	}
	fmt.Fprintf(t, "  gateway\t%s\n", r.describeGateway())
	fmt.Fprintf(t, "  mailboxes\t%s\n", r.describeMailboxes())
	if !r.IsDirect {
		for _, clue := range r.Clues {
			fmt.Fprintf(t, "  \t- %s\n", clue.Record)
		}
	}
	if r.Tenant != "" {
		fmt.Fprintf(t, "  tenant\t%s\n", r.Tenant)
	}

	fmt.Fprint(t, "\nPorts that this host can reach:\n")
	for _, s := range r.Servers {
		var ports []string
		for _, p := range s.Ports {
			ports = append(ports, formatMark(p.Open)+" "+p.Port)
		}
		fmt.Fprintf(t, "  %s\t%s\t%s\n", s.label(), s.Host, strings.Join(ports, "  "))
	}
	t.Flush()

	if len(r.Advice) > 0 {
		fmt.Fprintln(w)
	}
	for _, advice := range r.Advice {
		writeWrapped(w, "  - ", advice)
	}

	fmt.Fprint(w, "\nWhat you need before you run `mailquorum init`:\n")
	for i, need := range r.Needs {
		writeWrapped(w, fmt.Sprintf("  %d. ", i+1), need)
	}
}

// writeWrapped writes an item of a list in lines of about 100 columns.
func writeWrapped(w io.Writer, bullet, text string) {
	lines := wordwrap.WrapString(text, uint(100-len(bullet)))
	fmt.Fprintln(w, bullet+strings.ReplaceAll(lines, "\n", "\n"+strings.Repeat(" ", len(bullet))))
}

func (r domainReport) describeGateway() string {
	switch {
	case r.Gateway != "":
		return providers.Title(r.Gateway)
	case r.IsDirect:
		return "none"
	case r.Mailbox != "":
		return "probably " + r.MX[0].Host + ", which is not a well-known one"
	}
	return "none that is well known"
}

func (r domainReport) describeMailboxes() string {
	switch {
	case r.IsDirect:
		return providers.Title(r.Mailbox)
	case r.Mailbox != "":
		return "probably " + providers.Title(r.Mailbox)
	case len(r.Clues) > 0:
		return "unknown, because the records name several providers"
	case r.Gateway != "":
		return "unknown, because no record names the provider behind the gateway"
	}
	return "unknown: the DNS does not show where they are, and the MX server may be only a gateway"
}

func (s serverReport) label() string {
	if s.Use == useRelay {
		return providers.Title(s.Provider)
	}
	labels := map[serverUse]string{
		useSMTP:   "SMTP",
		useIMAP:   "IMAP",
		useGraph:  "Graph",
		useTokens: "OAuth",
		useMX:     "MX server",
	}
	return labels[s.Use]
}

// openPort returns the best port that is open, or "".
func (s serverReport) openPort() string {
	if i := slices.IndexFunc(s.Ports, func(p portReport) bool { return p.Open }); i >= 0 {
		return s.Ports[i].Port
	}
	return ""
}

// isResolved reports whether this host could look up the server's name.
func (s serverReport) isResolved() bool { return !errors.As(s.Ports[0].err, new(*net.DNSError)) }

// adviseOnLookup blames the resolver, because the user has not typed the server's name.
func (s serverReport) adviseOnLookup() string {
	return "This host cannot look up " + s.Host + ". Check its resolver."
}

// adviseOnPorts says which ports are blocked for this host, and how to do without them.
func (r domainReport) adviseOnPorts() (advice []string) {
	blocked := r.findBlockedPorts()
	if !slices.ContainsFunc(r.Servers, serverReport.isResolved) && len(r.Servers) > 0 {
		return []string{r.Servers[0].adviseOnLookup()}
	}
	if !slices.ContainsFunc(r.Servers, func(s serverReport) bool { return s.openPort() != "" }) {
		return []string{"No server answers, so outgoing connections from this host seem to be blocked. " +
			"Allow outgoing ports 587 and 993, and 443 for Graph and OAuth, or run the monitor on another host."}
	}

	for _, port := range blocked {
		text := fmt.Sprintf("No server answers on port %s. %s.", port, probes.HintOfBlockedPort(port))
		if port == "25" {
			text = "No server answers on port 25. Most clouds block it for outgoing mail, and only a route with `mx` needs it."
		}
		advice = append(advice, text)
	}

	for _, s := range r.Servers {
		usual, open := s.Ports[0], s.openPort()
		switch {
		case usual.Open:
		case s.Provider == providers.Microsoft.Name && (s.Use == useSMTP || s.Use == useIMAP):
			advice = append(advice, fmt.Sprintf("Microsoft 365 needs no %s: Graph sends and reads on port 443.", s.label()))
		case open != "":
			advice = append(advice, fmt.Sprintf("Use %s, since port %s does not answer. `mailquorum init` does that by itself.",
				net.JoinHostPort(s.Host, open), usual.Port))
		case s.Use == useMX:
		case !s.isResolved():
			advice = append(advice, s.adviseOnLookup())
		case !slices.Contains(blocked, usual.Port):
			hint := probes.HintOfDial(net.JoinHostPort(s.Host, usual.Port), usual.err)
			advice = append(advice, fmt.Sprintf("%s cannot be reached: %s.", s.Host, cmp.Or(hint, usual.Error)))
		}
	}
	return advice
}

// findBlockedPorts returns the usual ports on which at least two companies fail and none answers. One alone may be
// down.
func (r domainReport) findBlockedPorts() (blocked []string) {
	order := []string{"465"}         // it is the default of a file, whatever the provider
	failing := map[string][]string{} // providers, by port
	isOpen := map[string]bool{}
	for _, s := range r.Servers {
		for _, p := range s.Ports {
			isOpen[p.Port] = isOpen[p.Port] || p.Open
			isTried := !errors.As(p.err, new(*net.DNSError))
			if !p.Open && isTried && !slices.Contains(failing[p.Port], s.Provider) {
				failing[p.Port] = append(failing[p.Port], s.Provider)
			}
		}
		if usual := s.Ports[0].Port; !slices.Contains(order, usual) {
			order = append(order, usual)
		}
	}
	return slices.DeleteFunc(order, func(port string) bool { return isOpen[port] || len(failing[port]) < 2 })
}

// listNeeds says what to get before init, and which guides to read.
func (r domainReport) listNeeds() []string {
	p, _ := providers.Find(r.Mailbox)
	mailbox := fmt.Sprintf("One mailbox at %s that nobody else uses, with a name that is hard to guess. "+
		"That is enough to start.", r.Name)
	if p.Graph != "" {
		mailbox += " The monitor logs in to it with an application that you register in Entra."
	} else if p.Advice != "" {
		mailbox += " " + p.Advice + "."
	}
	if r.Mailbox == "" {
		mailbox += " Ask the domain's administrator for its provider, or for the names of its SMTP and IMAP servers."
	}
	if p.Terms != "" {
		mailbox += " Note that " + p.Terms + "."
	}

	guides := "/usr/share/doc/mailquorum/providers/" + cmp.Or(p.Guide, "README.md")
	if r.Gateway != "" {
		guides += ", and /usr/share/doc/mailquorum/providers/mimecast.md for the gateway"
	}

	var relays []string
	for _, s := range r.Servers {
		if s.Use == useRelay {
			relays = append(relays, s.label())
		}
	}

	other := "Microsoft 365 or Google Workspace"
	switch r.Mailbox {
	case providers.Microsoft.Name:
		other = "Google Workspace"
	case providers.Google.Name:
		other = "Microsoft 365"
	}

	return []string{
		mailbox + " Read " + guides + ".",
		"To monitor inbound and outbound mail, the short way is one paid mailbox at " + other + ". " +
			"That provider then stays among the suspects in an outage, " +
			"and we do not know whether it tolerates test messages for months.",
		fmt.Sprintf("Instead of that mailbox, you can use an account at an SMTP relay (%s) that sends nothing else, "+
			"with a sender domain other than %s and a mailbox for its bounces. The relay may have to approve you first. "+
			"Read /usr/share/doc/mailquorum/providers/relays.md. "+
			"For outbound mail, this host then needs a public DNS name, and incoming port 25 must be open. "+
			"That port cannot be tested from here.",
			strings.Join(relays, ", "), r.Name),
		"Optionally, further test mailboxes and the provider's own notices, which cover outages that one mailbox misses. " +
			"Read /usr/share/doc/mailquorum/providers/README.md.",
	}
}
