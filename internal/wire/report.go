package wire

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"
	"unicode"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// Question is what a vote answers about a service.
type Question uint8

// The questions.
const (
	Delivery Question = iota // does its mail fail, or is it slow?
	Account                  // is something wrong with our account there?
	Routes                   // do some of its routes fail, although it is not down?
)

var questionNames = [...]string{"delivery", "account", "routes"}

// String returns the question's name.
func (q Question) String() string {
	if int(q) < len(questionNames) {
		return questionNames[q]
	}
	return fmt.Sprintf("question(%d)", uint8(q))
}

// Report is the newest state of one node. Only agents vote. A coordinator reports
// too, so that echoes of its reports tell it how fresh the others are.
type Report struct {
	Roster      [8]byte  `cbor:"1,keyasint"`           // roster.Hash
	Boot        uint64   `cbor:"2,keyasint"`           // grows with each start of the node
	Seq         uint64   `cbor:"3,keyasint"`           // counts the reports of this boot, from 1
	Wall        int64    `cbor:"4,keyasint"`           // the sender's clock, in Unix milliseconds
	Votes       []Vote   `cbor:"5,keyasint,omitempty"` // strictly ascending by (Service, Question)
	Echo        []Echo   `cbor:"6,keyasint,omitempty"`
	Unjournaled bool     `cbor:"7,keyasint,omitempty"` // the node cannot write to its disk, and runs from memory
	Faults      []Fault  `cbor:"8,keyasint,omitempty"` // see AddFaults
	Config      Config   `cbor:"9,keyasint,omitzero"`
	Changes     []Change `cbor:"11,keyasint,omitempty"` // see AddChange

	// Claim is a joining node's own public key, to replace that of its invitation.
	Claim []byte `cbor:"10,keyasint,omitempty"`

	// Unlinked are the listening nodes to which it has no link, as indexes into Roster.Nodes.
	Unlinked []uint16 `cbor:"12,keyasint,omitempty"`

	Expiring []Credential `cbor:"13,keyasint,omitempty"` // see ExpiringCredentials

	HasTwin bool `cbor:"14,keyasint,omitempty"` // see Board.HasTwin
}

// Credential is a secret of an agent that expires soon, or has expired.
type Credential struct {
	Secret   string `cbor:"1,keyasint"` // its name
	NotAfter int64  `cbor:"2,keyasint"` // Unix seconds
}

// MaxExpiring bounds Report.Expiring, because certificates carry whole reports.
const MaxExpiring = 4

// ExpiringCredentials returns Expiring so that it is safe to show.
func (r Report) ExpiringCredentials() (out []Credential) {
	for _, c := range r.Expiring[:min(len(r.Expiring), MaxExpiring)] {
		c.Secret = clip(c.Secret, 2*roster.MaxName+1) // ACCOUNT.REGION
		out = append(out, c)
	}
	return out
}

// Config says which version of the configuration a node runs.
type Config struct {
	Running uint64 `cbor:"1,keyasint,omitempty"` // 0: none
	Refused uint64 `cbor:"2,keyasint,omitempty"` // a newer version that it cannot run; 0: none
	Reason  string `cbor:"3,keyasint,omitempty"` // for that; at most MaxRefusal bytes
}

// MaxRefusal bounds Config.Reason, because certificates carry whole reports.
const MaxRefusal = 400

// Refusal returns Reason so that it is safe to show.
func (c Config) Refusal() string {
	printable := func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}
	return strings.Map(printable, c.Reason[:min(len(c.Reason), MaxRefusal)])
}

// Vote is the wire form of a vote.Vote. Times are Unix milliseconds, and 0 if unknown.
type Vote struct {
	Question Question     `cbor:"1,keyasint"`
	Service  uint16       `cbor:"2,keyasint"` // index into Roster.Services
	Opinion  vote.Opinion `cbor:"3,keyasint"`
	Epoch    uint64       `cbor:"4,keyasint"` // the provider's epoch that is open, or the next to open
	Reason   vote.Reason  `cbor:"5,keyasint,omitempty"`
	Stage    probes.Stage `cbor:"6,keyasint,omitempty"`
	Code     uint16       `cbor:"7,keyasint,omitempty"`
	Enhanced string       `cbor:"8,keyasint,omitempty"` // at most 11 bytes
	Since    int64        `cbor:"9,keyasint,omitempty"`
	Weight   uint16       `cbor:"10,keyasint,omitempty"` // in hundredths of a nat
	Count    Count        `cbor:"11,keyasint,omitzero"`
	Last     int64        `cbor:"12,keyasint,omitempty"`
	Arrived  int64        `cbor:"13,keyasint,omitempty"`
	Recent   vote.Recent  `cbor:"14,keyasint,omitzero"`
	Routes   []string     `cbor:"15,keyasint,omitempty"` // Seal keeps maxRoutes per report

	Suspects    roster.PartySet `cbor:"16,keyasint,omitempty"`
	MXUnchanged bool            `cbor:"17,keyasint,omitempty"`
	Reply       string          `cbor:"18,keyasint,omitempty"` // at most maxReply bytes; Seal keeps maxReplies per report
	Refuser     string          `cbor:"19,keyasint,omitempty"` // the host that gave it; at most roster.MaxName bytes
	Blocked     uint32          `cbor:"20,keyasint,omitempty"` // in milliseconds
}

// Limits of a report, because certificates carry it whole.
const (
	maxRoutes       = 16 // names
	maxAccountVotes = 50 // on the question Account
	maxRouteVotes   = 4  // on the question Routes
	maxReplies      = 3
	maxReply        = 160 // bytes
)

// Count tallies canaries by outcome. In a vote, it covers a service's scheduled
// canaries since the onset of the open incident.
type Count struct {
	Sent      uint32 `cbor:"1,keyasint,omitempty" json:"sent"`
	Delivered uint32 `cbor:"2,keyasint,omitempty" json:"delivered"` // before the deadline, even into junk
	Late      uint32 `cbor:"3,keyasint,omitempty" json:"late"`
	Failed    uint32 `cbor:"4,keyasint,omitempty" json:"failed"` // never accepted, or bounced
	Lost      uint32 `cbor:"5,keyasint,omitempty" json:"lost"`
	Pending   uint32 `cbor:"6,keyasint,omitempty" json:"pending"` // in flight
	Unknown   uint32 `cbor:"7,keyasint,omitempty" json:"unknown"`
}

// Add returns the sum of two counts.
func (c Count) Add(d Count) Count {
	return Count{
		Sent:      c.Sent + d.Sent,
		Delivered: c.Delivered + d.Delivered,
		Late:      c.Late + d.Late,
		Failed:    c.Failed + d.Failed,
		Lost:      c.Lost + d.Lost,
		Pending:   c.Pending + d.Pending,
		Unknown:   c.Unknown + d.Unknown,
	}
}

// Put adds n canaries of one outcome.
func (c *Count) Put(o probes.Outcome, n uint32) {
	c.Sent += n
	switch o {
	case probes.Delivered, probes.Junked:
		c.Delivered += n
	case probes.Late:
		c.Late += n
	case probes.Lost:
		c.Lost += n
	case probes.InFlight, probes.Ambiguous:
		c.Pending += n
	case probes.Unknown:
		c.Unknown += n
	default:
		c.Failed += n
	}
}

// Echo is the newest report that the sender has seen of another node. It bounds
// the age of the sender's own report without comparing clocks.
type Echo struct {
	_    struct{} `cbor:",toarray"`
	Node uint16   // index into Roster.Nodes
	Boot uint64
	Seq  uint64
}

// MakeVote returns the wire form of a vote.
func MakeVote(q Question, service int, epoch uint64, v vote.Vote, c Count) Vote {
	millis := func(t time.Time) int64 { return max(0, t.UnixMilli()) }
	if len(v.Enhanced) > 11 {
		v.Enhanced = ""
	}

	return Vote{
		Question:    q,
		Service:     uint16(service),
		Opinion:     v.Opinion,
		Epoch:       epoch,
		Reason:      v.Reason,
		Stage:       v.Stage,
		Code:        uint16(v.Code),
		Enhanced:    v.Enhanced,
		Since:       millis(v.Since),
		Weight:      uint16(max(0, min(v.Weight*100, math.MaxUint16))),
		Count:       c,
		Last:        millis(v.Last),
		Arrived:     millis(v.Arrived),
		Recent:      v.Recent,
		Routes:      v.Routes,
		Suspects:    v.Suspects,
		MXUnchanged: v.MXUnchanged,
		Reply:       clip(v.Reply, maxReply),
		Refuser:     clip(cmp.Or(v.Remote, v.Reporter), roster.MaxName),
		Blocked:     uint32(min(v.Blocked.Milliseconds(), math.MaxUint32)),
	}
}

// ToVote reverses MakeVote. It cleans the fields that a hostile sender could abuse.
func (w Vote) ToVote() vote.Vote {
	routes := slices.Clone(w.Routes[:min(len(w.Routes), maxRoutes)])
	routes = slices.DeleteFunc(routes, func(name string) bool { return !roster.ValidName(name) })

	return vote.Vote{
		Opinion:     w.Opinion,
		Reason:      w.Reason,
		Stage:       w.Stage,
		Code:        int(w.Code),
		Enhanced:    probes.Clean(w.Enhanced),
		Since:       fromMillis(w.Since),
		Weight:      float64(w.Weight) / 100,
		Last:        fromMillis(w.Last),
		Arrived:     fromMillis(w.Arrived),
		Recent:      w.Recent,
		Routes:      routes,
		Suspects:    w.Suspects,
		MXUnchanged: w.MXUnchanged,
		Reply:       clip(w.Reply, maxReply),
		Remote:      clip(w.Refuser, roster.MaxName),
		Blocked:     time.Duration(w.Blocked) * time.Millisecond,
	}
}

func fromMillis(ms int64) time.Time {
	if ms <= 0 || ms > 1<<47 { // JSON cannot encode years beyond 9999
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// FindVote returns the answer to a question about the service at that index of the
// roster. The votes must be in order, as Seal and Open leave them.
func (r *Report) FindVote(q Question, service int) (Vote, bool) {
	i, ok := sort.Find(len(r.Votes), func(i int) int { // by index: votes are too large to copy for each comparison
		v := &r.Votes[i]
		return cmp.Or(cmp.Compare(service, int(v.Service)), cmp.Compare(q, v.Question))
	})
	if !ok {
		return Vote{}, false
	}
	return r.Votes[i], true
}

func compareVotes(a, b Vote) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Question, b.Question))
}

// Seal puts the votes in order and signs the report of a node.
func (r *Report) Seal(cluster, node string, key roster.PrivateKey) []byte {
	slices.SortStableFunc(r.Votes, compareVotes)
	r.trimVotes()
	return Seal(cluster, KindReport, node, key, Marshal(r))
}

// trimVotes keeps the votes within the limits of a report.
func (r *Report) trimVotes() {
	left := map[Question]int{Account: maxAccountVotes, Routes: maxRouteVotes}
	r.Votes = slices.DeleteFunc(r.Votes, func(v Vote) bool {
		if v.Question != Account && v.Question != Routes {
			return false
		}
		left[v.Question]--
		return left[v.Question] < 0
	})

	room := maxRoutes
	replies := 0
	for i := range r.Votes {
		v := &r.Votes[i]
		v.Routes = v.Routes[:min(len(v.Routes), room)]
		room -= len(v.Routes)

		if v.Reply != "" {
			replies++
		}
		if replies > maxReplies || v.Reply == "" {
			v.Reply = ""
			v.Refuser = ""
		}
	}
}

// head holds the fields that show whether a report is new.
type head struct {
	Roster [8]byte `cbor:"1,keyasint"`
	Boot   uint64  `cbor:"2,keyasint"`
	Seq    uint64  `cbor:"3,keyasint"`
}

// peek decodes only the head, since most reports arrive more than once.
func peek(e Envelope) (head, error) {
	var h head
	err := unmarshalReport(e, &h)
	return h, err
}

func unmarshalReport(e Envelope, v any) error {
	if e.Kind != KindReport {
		return fmt.Errorf("%w: kind %d is not a report", ErrMalformed, e.Kind)
	}
	return Unmarshal(e.Body, v)
}

// RosterHash returns the hash of the roster that an unverified report names, or ErrMalformed.
func RosterHash(e Envelope) ([8]byte, error) {
	h, err := peek(e)
	return h.Roster, err
}

// Open decodes a report's envelope without checking its signature. Votes that are out of
// order or given twice make it ErrMalformed.
func Open(e Envelope) (Report, error) {
	var r Report
	if err := unmarshalReport(e, &r); err != nil {
		return r, err
	}

	for i := 1; i < len(r.Votes); i++ {
		if compareVotes(r.Votes[i-1], r.Votes[i]) >= 0 {
			return r, fmt.Errorf("%w: vote %d is out of order", ErrMalformed, i)
		}
	}
	return r, nil
}
