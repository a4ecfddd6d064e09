package scenario

import (
	"cmp"
	"fmt"

	"mailquorum/internal/config"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

// addIdentifiers gives a canary the addresses and Message-IDs that an agent would record. Amazon SES replaces ours.
func addIdentifiers(c *probes.Canary, file *config.File, f *flight) {
	if file == nil {
		return
	}

	for _, s := range file.Services {
		for _, r := range s.Routes {
			if r.Name != c.Route {
				continue
			}

			sender := file.Accounts[r.From]
			c.From = cmp.Or(r.Sender, sender.Address, sender.Username)
			c.To = r.Recipient
			if mailbox := file.Accounts[cmp.Or(c.Mailbox, r.To)]; mailbox != nil && (c.To == "" || c.Mailbox != "") {
				c.To = cmp.Or(mailbox.Address, mailbox.Username)
			}
			c.MessageID = message.Message{From: c.From, Canary: *c}.ID()
			if sender.Provider == "ses" && c.QueueID != "" {
				c.ArrivedMessageID = fmt.Sprintf("<0102%012x-000000@eu-west-1.amazonses.com>", f.serial)
			}
		}
	}
}
