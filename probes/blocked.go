package probes

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// HintOfRestrictedUser is the advice for a user whom Microsoft 365 has blocked from sending.
const HintOfRestrictedUser = "Microsoft has blocked the account, " +
	"most likely for passing a limit of the tenant's outbound spam policy: " +
	"give the test mailbox a policy with higher limits or lower its daily_limit, " +
	"then release it under Restricted entities in the Defender portal"

// HintOfRecipientLimit is the advice for a user who has reached the daily limit of Microsoft 365.
const HintOfRecipientLimit = "the account has reached its daily limit on recipients, " +
	"which the tenant's outbound spam policy may have lowered: set its daily_limit below that, or give the test mailbox " +
	"a policy with higher limits"

// block is a provider's way to stop an account from sending. Its pattern is matched like that of a refusal.
type block struct {
	refusal
	codes string // such as "550 5.1.8"; they identify it if the reply is known to be about our account
}

func newBlock(o Outcome, codes, hint string, patterns ...string) block {
	return block{newRefusal(o, hint, patterns...), codes}
}

// blocks returns the blocks whose cause is known. The first match decides. The replies are from the providers'
// error lists and from public bug reports, and none was provoked on a real account. That of Proofpoint
// Essentials is known only from a reseller. TestABlockedAccountGetsItsCause has examples.
var blocks = sync.OnceValue(func() []block {
	return []block{
		// Microsoft 365. Others use 5.1.8 for a sender domain that does not exist.
		newBlock(Policy, "550 5.1.8", HintOfRestrictedUser,
			`^\w+ 550 5\.1\.8( .*access denied|$)`, `bad outbound sender`, `outboundspam`, `errormessagesubmissionblocked`),
		newBlock(Throttled, "550 5.1.90", HintOfRecipientLimit, `^\w+ 550 5\.1\.90\b`, `errorexceededmessagelimit`),
		newBlock(Throttled, "550 5.7.233",
			"the whole tenant has passed its daily limit on external recipients, so its users cannot mail the outside either: "+
				"lower the account's daily_limit now, and look for bulk senders in the Exchange admin center",
			`^\w+ 550 5\.7\.233\b`),
		newBlock(Throttled, "550 5.7.232",
			"the trial tenant has passed its daily limit on external recipients: "+
				"lower the account's daily_limit, or buy a licence",
			`^\w+ 550 5\.7\.232\b`),
		newBlock(Throttled, "550 5.7.236",
			"senders at onmicrosoft.com reach only 100 outside recipients a day: send from a domain of your own",
			`^\w+ 550 5\.7\.236\b`),
		newBlock(Policy, "550 5.7.705",
			"Microsoft has blocked the whole tenant's outbound mail, because it takes too much of it for spam: "+
				"look for a compromised account or connector, and then ask its support",
			`^\w+ 550 5\.7\.705\b`),
		newBlock(Policy, "550 5.7.708",
			"Microsoft has blocked the tenant's outbound mail, as it does with new and trial tenants: ask its support",
			`^\w+ 550 5\.7\.708\b`),
		newBlock(Policy, "550 5.7.750",
			"Microsoft has blocked the tenant for sending from domains that it has not registered: "+
				"add them, and ask its support",
			`^\w+ 550 5\.7\.750\b`),

		// Postfix refuses to relay with 5.7.1.
		newBlock(Policy, "554 5.5.0",
			"Proofpoint Essentials gives this reply once a user has passed its sending limit (2,500 a day, "+
				"or 500 on older terms): set the account's daily_limit below that, and ask its support to lift the block. "+
				"If other users get it too, the gateway is at fault",
			`^\w+ 554 5\.5\.0 .*relay access denied`),

		newBlock(Throttled, "550 5.4.5",
			"the account has reached Google's daily sending limit (2,000 in Workspace, 500 in a trial or a personal account), "+
				"and is blocked for up to 24 hours: set its daily_limit below that",
			`^\w+ 550[ -]5\.4\.5 .*daily`, `reached a limit for sending mail`),

		newBlock(Policy, "",
			"Google's own filter has stopped the account's mail as spam: read the help page that the bounce names, "+
				"and lower the account's daily_limit, or send through a relay",
			`message rejected\b.*\bgoogle-help-69585\b`),

		// Amazon SES.
		newBlock(Policy, "",
			"Amazon SES has not verified the sender in this AWS region, or the account is still in the sandbox, "+
				"where recipients must be verified too: verify the address, or request production access",
			`email address is not verified`),
		newBlock(Throttled, "",
			"the account has used up its daily quota at Amazon SES, which is 200 in the sandbox: "+
				"request production access or a higher quota, or set the account's daily_limit",
			`daily message quota exceeded`),
		newBlock(Policy, "",
			"Amazon SES has paused sending, most likely because too much mail has bounced: "+
				"see Reputation metrics in its console, and answer its support case",
			`sending (is )?(paused|suspended) for this`),
		newBlock(Policy, "",
			"the IAM user of these SMTP credentials needs the permission ses:SendRawEmail for the sender's identity",
			`not authorized to perform .?ses:`),

		// Mailgun.
		newBlock(Throttled, "",
			"Mailgun limits new and free accounts, often to 100 messages an hour or a day: "+
				"ask its support to verify the account, or choose a larger plan",
			`account is on probation`, `domain +is not allowed to send.*\blimit`),
		newBlock(Policy, "", "a sandbox domain or free account at Mailgun reaches only authorized recipients: "+
			"add a domain of your own, on a paid plan",
			`sandbox subdomains`, `free accounts are for test purposes`),
		newBlock(Policy,
			"", "Mailgun has disabled the sending domain, or has not activated the account: its control panel says why",
			`domain +is not allowed to send(:| large)`),

		// SendGrid.
		newBlock(Throttled, "",
			"the SendGrid plan is used up, its trial has ended, or a payment has failed: check the plan under Account Details",
			`maximum credits exceeded`),
		newBlock(Policy, "", "SendGrid has not verified the sender: add its address or domain under Sender Authentication",
			`verified sender identity`, `^\w+ 403 you are not authorized to send from`),

		// Postmark mostly accepts such mail, and shows these texts only under Activity.
		newBlock(Policy, "", "Postmark has not verified the sender: add its address or domain under Sender Signatures",
			`sender signature`),
		newBlock(Policy, "",
			"Postmark has not approved the account yet, so it reaches only the sender's own domain: request approval",
			`account is pending approval`),
		newBlock(Throttled, "", "the relay's plan is used up: choose a larger one, or set the account's daily_limit",
			`run out of credits`),
	}
})

// tenantBlock matches the codes with which Microsoft 365 stops the outbound mail of all of a tenant's users.
var tenantBlock = regexp.MustCompile(`^(550 )?5\.7\.(705|708|750|232|233)\b`)

// BlocksTenant reports whether a reply, as Reply.String gives it, is Microsoft's block of a whole tenant.
func BlocksTenant(reply string) bool { return tenantBlock.MatchString(reply) }

// refusalsOfBlocks returns the blocks as rows of the table of refusals.
func refusalsOfBlocks() (rows []refusal) {
	for _, b := range blocks() {
		rows = append(rows, b.refusal)
	}
	return rows
}

// ExplainBlock returns the likely cause of a refusal with what to do, or "" if none is known. The reply is a
// Reply.String that is already known to be about our own account. It may be cut short, or have only its codes.
func ExplainBlock(reply string) string {
	if strings.HasPrefix(reply, "5.") { // a bounce may give only the enhanced code
		reply = "550 " + reply
	}
	line := refusalLine(StageEnvelope, reply)
	matches := func(b block) bool {
		_, enhanced, hasCodes := strings.Cut(b.codes, " ")
		return hasCodes && (reply == b.codes || reply == "550 "+enhanced) || b.pattern.MatchString(line)
	}

	if i := slices.IndexFunc(blocks(), matches); i >= 0 {
		return blocks()[i].hint
	}
	return ""
}
