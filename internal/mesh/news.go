package mesh

import (
	"math/rand/v2"
	"time"

	"github.com/hashicorp/memberlist"
)

// The pace of gossip about members. Both values are memberlist's own for a WAN.
const (
	gossipPause = 500 * time.Millisecond
	gossipPeers = 4
)

// spreadNews runs rounds of gossip while memberlist has news of members, until the mesh closes. It replaces
// memberlist's own timer, which would wake the process twice a second even when there is nothing to tell.
//
// memberlist has no call for one round, but it adds its news to each answer to a ping. So it gets an empty ping in
// the name of each peer that is to be told. The peer takes the news, and ignores the answer.
func (m *Mesh) spreadNews() {
	const emptyMap = 0x80 // in MessagePack

	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.hasNews:
		}

		m.sleep(gossipPause)
		for _, p := range m.pickPeers(gossipPeers) {
			select {
			case m.packets <- &memberlist.Packet{Buf: []byte{pingMsg, emptyMap}, From: p.addr, Timestamp: time.Now()}:
			case <-m.ctx.Done():
			}
		}
	}
}

// pickPeers returns up to n random peers to which a packet can be sent.
func (m *Mesh) pickPeers(n int) (peers []*peer) {
	for _, i := range rand.Perm(len(m.peers)) {
		if _, l := m.nextHop(m.peers[i]); l != nil && len(peers) < n {
			peers = append(peers, m.peers[i])
		}
	}
	return peers
}

// notePacket asks for a round of gossip if a packet that memberlist sends or receives is more than a bare probe or
// its answer. So the rounds go on until the news is used up.
func (m *Mesh) notePacket(packet []byte) {
	if b := trimChecksum(packet); len(b) > 0 && b[0] != pingMsg && b[0] != ackMsg {
		signal(m.hasNews)
	}
}
