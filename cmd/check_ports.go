package cmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"

	"mailquorum/agent/check"
	"mailquorum/internal/config"
	"mailquorum/probes"
	"mailquorum/setup"
)

// adviseOnPorts tries the servers that gave no answer on all their ports, and then replaces the hints.
// It blocks for at most 5 s.
func adviseOnPorts(ctx context.Context, n *config.Node, results []check.Result) {
	hints := map[silentServer]func() string{}
	var wg sync.WaitGroup
	for i, result := range results {
		server, isSilent := findSilentServer(n, result)
		if !isSilent {
			continue
		}

		if hints[server] == nil {
			hints[server] = sync.OnceValue(func() string { return server.advise(ctx) })
		}
		advise := hints[server]
		wg.Go(func() {
			if hint := advise(); hint != "" {
				results[i].Hint = hint
			}
		})
	}
	wg.Wait()
}

// silentServer is an account's SMTP or IMAP server that has not answered.
type silentServer struct {
	account  *config.NodeAccount
	protocol string // smtp or imap
	address  string // host:port
}

func findSilentServer(n *config.Node, result check.Result) (s silentServer, isSilent bool) {
	i := slices.IndexFunc(n.Routes, func(r config.NodeRoute) bool { return r.Name == result.Route })
	if i < 0 || result.Outcome != probes.Failed || result.Reply != "" {
		return s, false
	}

	route := n.Routes[i]
	switch from, to := n.Accounts[route.From], n.Accounts[route.To]; {
	case result.Stage == probes.StageConnect && route.MX == "":
		s = silentServer{from, "smtp", from.SMTP}
	case result.Stage == probes.StageRetrieve:
		s = silentServer{to, "imap", to.IMAP}
	}
	return s, s.address != ""
}

// advise says what blocks the server's port, and which other one answers. It returns "" if the port is open.
func (s silentServer) advise(ctx context.Context) string {
	host, port, _ := net.SplitHostPort(s.address)
	ports := config.IMAPPorts
	if s.protocol == "smtp" {
		ports = setup.SubmissionPorts(host)
	}
	others := slices.DeleteFunc(slices.Clone(ports), func(other string) bool { return other == port })

	var failure error
	var open string
	var lacksLogin bool
	var wg sync.WaitGroup
	wg.Go(func() { failure = setup.TryPort(ctx, network.Dial, s.address) })
	if len(others) > 0 {
		found, _, err := setup.FindServer(ctx, network.Dial, host, others)
		if err == nil {
			open = found
		}
		lacksLogin = errors.Is(err, setup.ErrNoLogin)
	}
	wg.Wait()

	hint := probes.HintOfDial(s.address, failure)
	if hint != "" && (open != "" || lacksLogin) && !errors.Is(failure, syscall.ECONNREFUSED) {
		hint = "the server is up, so this port seems blocked. " + probes.HintOfBlockedPort(port)
	}

	switch {
	case hint == "", len(others) == 0, errors.As(failure, new(*net.DNSError)):
		return hint
	case lacksLogin:
		return fmt.Sprintf("%s. The server's other ports (%s) do not help, since only one is open: %v",
			hint, strings.Join(others, ", "), setup.ErrNoLogin)
	case open == "":
		return fmt.Sprintf("%s. The server's other ports (%s) do not answer either", hint, strings.Join(others, ", "))
	}
	return fmt.Sprintf("%s. Or use %s, which answers: in the account %s, write %s, and remove any %s_tls",
		hint, open, s.account.Name, s.formatFields(open), s.protocol)
}

// formatFields returns what the file must say for the server's other address. It has both servers, because
// a file that names one of them gets no default for the other.
func (s silentServer) formatFields(address string) string {
	a := s.account
	servers := map[string]string{"smtp": a.SMTP, "imap": a.IMAP}
	servers[s.protocol] = address

	var fields []string
	for _, protocol := range []string{"smtp", "imap"} {
		if servers[protocol] != "" {
			fields = append(fields, fmt.Sprintf("`%s: %s`", protocol, servers[protocol]))
		}
	}
	return strings.Join(fields, " and ")
}
