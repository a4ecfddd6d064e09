package message

import (
	"cmp"
	"strings"

	"mailquorum/probes"
)

// This file finds the identifiers by which each company can look a mail up.

// onlineVersion starts the versions of Exchange Online. Servers on premises have 15.2 or less.
const onlineVersion = "15.20."

// fillIDs corrects the IDs of the servers that have theirs in another field. The hops are oldest first. Each Exchange
// organization overwrites the network message ID of the one before, so only the last one's hops get it.
func fillIDs(hops []probes.Hop, header Header) {
	own := header.get("x-ms-exchange-organization-network-message-id")
	online := header.get("x-ms-exchange-crosstenant-network-message-id")
	isLast := true // no later organization has had the mail
	lastIsOnline := false
	hasSeenExchange := false

	for i := len(hops) - 1; i >= 0; i-- {
		h := &hops[i]
		by := strings.ToLower(h.By)
		switch {
		case h.IsExchange():
			isOnline := strings.HasPrefix(h.ID, onlineVersion)
			if !hasSeenExchange {
				hasSeenExchange = true
				lastIsOnline = isOnline
			}
			isLast = isLast && isOnline == lastIsOnline

			h.ID = ""
			if isLast && isOnline {
				h.ID = cleanHopText(cmp.Or(own, online))
			} else if isLast {
				h.ID = cleanHopText(own)
			}
			if strings.Contains(by, ".mail.protection.") { // where mail enters a tenant
				isLast = false
			}
			continue
		case h.ID != "":
		case isBarracuda(by):
			h.ID = cleanHopText(header.get("x-bess-id"))
		case strings.HasSuffix(by, ".messagelabs.com"):
			h.ID = cleanHopText(header.get("x-msg-ref"))
		}
		isLast = isLast && !hasSeenExchange
	}
}

func isBarracuda(host string) bool { return strings.HasSuffix(strings.ToLower(host), ".cudaops.com") }

// ReplacedMessageID returns the Message-ID in the header of a canary, in angle brackets, or "" if that is still ours.
func (h Header) ReplacedMessageID(canary probes.ID) string {
	id := addressIn(stripComments(h.get("message-id")))
	if id == "" || strings.Contains(strings.ToLower(id), canary.String()) {
		return ""
	}
	return "<" + probes.Clean(id) + ">"
}
