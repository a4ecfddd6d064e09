package agent

import (
	"net"
	"strings"

	"mailquorum/internal/providers"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

// This file records what a provider's support needs to find a canary. Coordinators copy the journal and reports quote
// it, so none of that may hold the MAC of a tag, with which anybody could fake the delivery.

// addIdentifiers sets the addresses and the Message-ID with which a canary is sent.
func (r *route) addIdentifiers(c *probes.Canary, mail message.Message) {
	c.From = probes.Clean(r.returnPath(r.agent.tagKey, mail))
	c.To = probes.Clean(mail.To)
	c.MessageID = mail.ID()
}

// addAnnouncedID sets the Message-ID that a relay, by its reply, gives to a canary that has not arrived yet.
func (r *route) addAnnouncedID(c *probes.Canary) {
	host, _, _ := net.SplitHostPort(r.Submit.Address)
	announced := providers.AnnouncedMessageID(host, c.Reply.Text, c.QueueID)
	if !c.Outcome.HasArrived() && !strings.Contains(announced, c.ID.String()) {
		c.ArrivedMessageID = announced
	}
}
