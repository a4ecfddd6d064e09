package agent

import (
	"net"
	"strings"

	"mailquorum/internal/providers"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/smtp"
)

// This file records what a provider's support needs to find a canary. Coordinators copy the journal and reports quote
// it, so none of that may hold the MAC of a tag, with which anybody could fake the delivery.

// addIdentifiers sets the addresses and the Message-ID with which a canary is sent.
func (r *route) addIdentifiers(c *probes.Canary, mail message.Message) {
	c.From = probes.Clean(r.returnPath(r.agent.tagKey, mail))
	c.To = probes.Clean(mail.To)
	c.MessageID = mail.ID()
}

// announcedID returns the Message-ID that a relay, by its reply, gives to a canary in place of ours, or "".
func (r *route) announcedID(id probes.ID, res smtp.Result) string {
	host, _, _ := net.SplitHostPort(r.Submit.Address)
	announced := providers.AnnouncedMessageID(host, res.Reply.Text, res.QueueID)
	if strings.Contains(announced, id.String()) {
		return ""
	}
	return announced
}
