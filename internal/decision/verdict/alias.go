package verdict

import "slices"

// A provider may replace an alias in From by the mailbox's own address. The canaries of the alias's domain then leave
// as mail of another domain, so their arrival does not show that this domain's outbound mail works. Their failures
// count as usual, and their arrival ends the trouble that those have shown. But people are not told that it works.

// SenderFate is what becomes of the From of a service's canaries on their way.
type SenderFate uint8

// The fates of a sender.
const (
	SenderUnknown  SenderFate = iota // no region that is in contact knows of an arrival
	SenderKept                       // or the service is not outbound mail
	SenderReplaced                   // by one in another domain, in the newest arrival of some region that is in contact
)

func (s *scope) findSenderFate() (fate SenderFate) {
	waiting := s.senders & s.heard()
	for _, c := range slices.Backward(s.samples) {
		switch {
		case waiting == 0:
			return fate
		case c.kind != arrived || !waiting.Has(c.Region):
		case c.IsSenderReplaced:
			return SenderReplaced
		default:
			fate = SenderKept
			waiting &^= 1 << c.Region
		}
	}
	return fate
}
