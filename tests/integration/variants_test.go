//go:build integration && linux

package integration

import (
	"fmt"
	"strings"
)

// twoSendersFile watches the domain with one mailbox, and has a content canary as often as two plain ones.
const twoSendersFile = `accounts:
  inside:  {username: agent1@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: 0}
  outside: {username: agent1@outside.test, smtp: mail.outside.test, imap: mail.outside.test, daily_limit: 0}
  second:  {username: agent1@second.test, smtp: mail.second.test, imap: mail.second.test, daily_limit: 0}
domains:
  customer.test: {account: inside, outside: [outside, second], gateway: gateway.test}
destinations:
  on-call: {type: pagerduty}
  room:    {type: slack, allow: ` + labAllow + `}
alerts: {page: [on-call, room], ticket: [room]}
interval: 10s
content: {interval: 20s}
` + threeRegions + controls

// withEightMailboxes gives the domain the further mailboxes agent2 to agent8.
func withEightMailboxes(file string) string {
	var accounts string
	var names []string
	for i := 2; i <= 8; i++ {
		name := fmt.Sprint("agent", i)
		names = append(names, name)
		accounts += fmt.Sprintf("  %s: {username: %[1]s@customer.test, imap: mail.tenant.test}\n", name)
	}

	return strings.NewReplacer(
		"domains:\n", accounts+"domains:\n",
		"account: inside,", "account: inside, mailboxes: ["+strings.Join(names, ", ")+"],",
	).Replace(file)
}

var variantRows = []row{
	{
		name: "gateway quarantines attachments", file: twoSendersFile,
		fault:   `lab gateway set 'mime_header_checks=regexp:{{/^Content-Type:.*application.pdf/ DISCARD}}'`,
		mend:    "lab gateway set mime_header_checks=",
		tickets: []string{"mail with links or attachments is not arriving intact"},
	},
	{
		name: "tenant holds three of eight mailboxes", file: withEightMailboxes(twoSendersFile), isPartial: true,
		fault: "for user in agent3 agent5 agent8; do lab tenant hold $user; done",
		alert: []string{"of 8 test mailboxes get none"},
	},
}
