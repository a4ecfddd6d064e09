package check

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/graph"
	"mailquorum/probes/oauth"
	"mailquorum/probes/reader"
)

// warnOfRoles adds a warning for each login whose token opens every mailbox of its tenant, at the first route
// that uses it. The results are those of opt.Routes.
func warnOfRoles(ctx context.Context, opt Options, results []Result) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a token that could be had is in the cache
	defer cancel()

	var mu sync.Mutex
	var wg sync.WaitGroup
	isAsked := map[any]bool{}
	ask := func(res *Result, user string, tokens oauth.TokenSource) {
		var login any = user
		if source, ok := tokens.(*oauth.Source); ok { // shared mailboxes have that of their domain's account
			login = source
		}
		if tokens == nil || isAsked[login] {
			return
		}
		isAsked[login] = true

		wg.Go(func() {
			token, _ := tokens.Token(ctx) // the route's result shows a failure
			if roles := graph.TenantWideRoles(token); len(roles) > 0 {
				mu.Lock()
				defer mu.Unlock()
				res.addWarning(rolesWarning(user, roles))
			}
		})
	}

	for i, r := range opt.Routes {
		ask(&results[i], r.Submit.Username, r.Submit.Tokens)
		for _, m := range opt.Mailboxes {
			if m.Name == r.Mailbox || slices.Contains(r.Bounces, m.Name) {
				ask(&results[i], m.Username, m.Tokens)
			}
		}
	}
	wg.Wait()
}

func rolesWarning(user string, roles []string) string {
	return fmt.Sprintf("the token of %s has tenant-wide mail roles (%s). "+
		"Unless an application access policy limits them, anyone who steals this host's secret can use them on "+
		"every mailbox. Remove them and their consent under API permissions in Entra, and grant roles for this one "+
		"mailbox in Exchange: see /usr/share/doc/mailquorum/providers/microsoft-365.md", user, strings.Join(roles, ", "))
}

// Isolation says whether an account's token is refused at another mailbox.
type Isolation struct {
	Account string       `json:"account"`
	Mailbox string       `json:"mailbox"` // the other one
	Access  graph.Access `json:"access"`
	OK      bool         `json:"ok"`   // it is refused, while the account's own is open
	Text    string       `json:"text"` // the result and what to do, in sentences
}

// TryOtherMailbox tests that a Graph account cannot open another mailbox. It reads no mail and sends none. It
// blocks for a token and two requests.
func TryOtherMailbox(ctx context.Context, own reader.Config, other string) Isolation {
	result := Isolation{Account: own.Name, Mailbox: other}
	var err *probes.Error
	result.Access, err = graph.TryMailbox(ctx, own, other)

	switch result.Access {
	case graph.AccessOpen:
		result.Text = fmt.Sprintf(
			"The token of %s opens the mailbox of %s, so anyone who steals this host's secret can read it. "+
				"Remove the application's mail permissions in Entra, and limit its roles in Exchange to the test mailbox: "+
				"see /usr/share/doc/mailquorum/providers/microsoft-365.md. A change takes up to two hours.", own.Username, other)
	case graph.AccessMissing:
		result.Text = fmt.Sprintf("The tenant of %s has no mailbox %s, so this proves nothing. "+
			"Name one that exists, such as your own.",
			own.Username, other)
	case graph.AccessUnknown:
		result.Text = fmt.Sprintf("Graph gave no clear answer about access to the mailbox of %s (%s).", other, describe(err))
	case graph.AccessRefused:
		if _, err := graph.TryMailbox(ctx, own, own.Username); err != nil {
			result.Access = graph.AccessUnknown
			result.Text = fmt.Sprintf("The token of %s does not open its own mailbox either, so this proves nothing (%s).",
				own.Username, describe(err))
			break
		}

		result.OK = true
		result.Text = fmt.Sprintf("The token of %s opens its own mailbox, and is denied access to the mailbox of %s.",
			own.Username, other)
	}

	if result.Access == graph.AccessOpen || result.OK { // an access policy may hide roles that are too wide
		token, _ := own.Tokens.Token(ctx)
		if roles := graph.TenantWideRoles(token); len(roles) > 0 {
			result.Text += " Warning: " + rolesWarning(own.Username, roles) + "."
		}
	}
	return result
}

func describe(err *probes.Error) string {
	return err.Error() + "; what to do: " + cmp.Or(err.Hint, "try again")
}
