package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/agent"
	"mailquorum/cmd/wizard"
	"mailquorum/daemon"
	"mailquorum/internal/config"
	"mailquorum/internal/providers"
	"mailquorum/probes"
	"mailquorum/probes/oauth"
	"mailquorum/probes/reader"
	"mailquorum/setup"
)

func newLogin() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "login ACCOUNT",
		Short: "Sign in to Google or Microsoft with a browser",
		Long: `Signs in as an account whose oauth method is browser. The refresh token is stored only on
this host, in host-secrets/, so run the command on each host that sends test messages.
A running daemon uses the new token immediately. If the sign-in does not open the
account's mailbox, you may have signed in as somebody else, and nothing is written.

Over SSH, open the printed address on your own machine. Your browser then ends up at
a page that does not load. Copy the address of that page, and paste it into the terminal.`,
		Args: args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			h, err := setup.OpenLocalHost(file)
			if err != nil {
				return err
			}

			n, a, err := findLoginAccount(h, names[0])
			if p, _ := providers.Find(names[0]); err != nil && len(p.Methods) > 0 {
				cmd.PrintErrf("`mailquorum init --provider %s` sets up an account. %s", p.Name, wizard.DescribeMethods(p))
			}
			if err != nil {
				return err
			}

			grant, err := wizard.SignIn(newConsole(cmd), a)
			if err != nil {
				return err
			}
			if err := checkWhoSignedIn(cmd, n, a, grant); err != nil {
				return err
			}

			if err := h.WriteSecret(setup.HostSecretsDir, a.SecretName, grant.RefreshToken); err != nil {
				return err
			}
			path := h.ConfigPath(setup.HostSecretsDir, a.SecretName)
			fmt.Fprintf(cmd.OutOrStdout(), "Wrote %s. Try it with `%s`.\n", path, h.Command("check"))

			if h.State.Newest == nil {
				return nil
			}
			return h.RequestReload()
		},
	}

	configFlag(cmd, &file)
	return cmd
}

// findLoginAccount returns this host's region, and its account that signs in with a browser.
func findLoginAccount(h setup.LocalHost, name string) (*config.Node, *config.NodeAccount, error) {
	if f, err := parseFile(h.File); err == nil && f.Region(h.Region()) == nil {
		return nil, nil,
			errors.New("this host is not one of the regions: sign in on each host that sends test messages, once it has joined")
	}

	n, err := h.LoadForLogin(h.State, h.Region())
	if err != nil {
		return nil, nil, err
	}

	a := n.Accounts[name]
	if a == nil {
		used := strings.Join(slices.Sorted(maps.Keys(n.Accounts)), ", ")
		return nil, nil, fmt.Errorf("%s uses no account %q: it uses %s", n.Name, name, used)
	}
	if a.OAuth == nil || a.OAuth.Method != config.WithBrowser {
		return nil, nil, fmt.Errorf("%s needs no sign-in, because its oauth method is not browser. To test the account: %s",
			name, h.Command("check"))
	}
	return n, a, nil
}

// checkWhoSignedIn fails if the account's mailbox refuses the grant. A browser is usually signed in as its owner,
// whose token must not end up on this host. Only the mail server can tell: an ID token may name nobody.
func checkWhoSignedIn(cmd *cobra.Command, n *config.Node, a *config.NodeAccount, grant oauth.Grant) error {
	if !a.IsRead {
		cmd.PrintErrf("No route reads the mailbox of %s, so only a check can show who has signed in.\n", a.Username)
		return nil
	}

	failed := tryMailbox(cmd.Context(), daemon.Prober{Network: network}.Mailbox(n, a, grant))
	switch {
	case failed == nil:
	case failed.Outcome == probes.AuthFailed, failed.Outcome == probes.Policy:
		return fmt.Errorf("nothing was written, because this sign-in does not open the mailbox of %s (%w). "+
			"Sign in as that account, in a private window. If you did: %s",
			a.Username, failed, cmp.Or(failed.Hint, "check its scopes"))
	default:
		cmd.PrintErrf("The mailbox cannot show who has signed in: %v\n", failed)
	}
	return nil
}

// tryMailbox returns the first failure of a mailbox, or nil once it could be read. It changes no mail.
func tryMailbox(ctx context.Context, c reader.Config) *probes.Error {
	ctx, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()

	result := probes.AsError(probes.StageRetrieve, errors.New("it does not answer"))
	finish := func(failed *probes.Error) {
		if ctx.Err() == nil {
			result = failed
			stop()
		}
	}

	handler := reader.Handler{
		Failed:  finish,
		Scanned: func(_, _ time.Time) { finish(nil) },
		Seen: func(mails []reader.Sighting) []bool {
			finish(nil)
			return make([]bool, len(mails))
		},
	}

	if err := agent.NewReader(c, handler).Run(ctx); err != nil {
		return probes.AsError(probes.StageRetrieve, err)
	}
	return result
}
