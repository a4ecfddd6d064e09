package reader

import (
	"maps"
	"slices"
	"testing"
	"time"

	"mailquorum/internal/testing/costly"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

const (
	strangerLimit = 10 * time.Millisecond
	replayLimit   = 200 * time.Millisecond
)

var (
	ownKey     = probes.NewKey([]byte("ours"))
	retiredKey = probes.NewKey([]byte("ours, before the node's key changed"))
	otherKey   = probes.NewKey([]byte("another agent's"))

	testConfig = Config{Senders: []string{"canary@x.test"}, Keys: []probes.Key{ownKey, retiredKey}}
)

// read does with a mail what a reader and its agent do, and returns the sighting.
func read(mail []byte) Sighting {
	s := Sighting{Text: mail[:min(len(mail), message.MaxTextSize)]}
	s.Header, _ = message.CutHeader(s.Text)
	s.identify(testConfig)

	for _, tag := range s.Tags {
		if _, ok := ownKey.Verify(tag); ok {
			s.canDelete(testConfig.Senders)
			s.Fields().Hops()
			s.Fields().AuthResults("")
			message.Message{Tag: tag}.Altered(s.Fields(), s.Text)
			break
		}
	}
	return s
}

// replays returns a mail as the bounce of a canary of ours, and as that canary.
func replays(mail []byte) map[string][]byte {
	return map[string][]byte{
		"bounce": append([]byte("To: <canary+"+ownKey.ReturnTag(probes.ID{1})+"@x.test>\r\n"), mail...),
		"canary": append([]byte("Message-ID: <"+ownKey.Tag(probes.ID{1})+"@x.test>\r\n"), mail...),
	}
}

func TestAStrangersMailIsCheap(t *testing.T) {
	for name, mail := range costly.Mails() {
		t.Run(name, func(t *testing.T) {
			costly.Check(t, strangerLimit, func() { read(mail) })
		})
	}
}

// Every server on a canary's path has seen a valid tag.
func TestAReplayedTagHasABoundedCost(t *testing.T) {
	for name, mail := range costly.Mails() {
		for kind, replay := range replays(mail) {
			t.Run(name+" as a "+kind, func(t *testing.T) {
				costly.Check(t, replayLimit, func() { read(replay) })
			})
		}
	}
}

// FuzzCost repeats a piece of the header and a piece of the text until the mail is full. A fuzzer's
// own inputs are too short to be expensive.
func FuzzCost(f *testing.F) {
	for _, mail := range costly.Mails() {
		header, text := message.CutHeader(mail)
		f.Add(string(header[:min(len(header), 120)]), string(header[max(0, len(header)-60):]), uint8(0),
			string(text[:min(len(text), 120)]), string(text[max(0, len(text)-60):]))
	}

	// The fuzzer's counters slow the parsers down about four times more than costly.Check allows for.
	const margin = 4

	f.Fuzz(func(t *testing.T, header, fields string, share uint8, text, chunk string) {
		fields = string(costly.Fill("", fields))
		fields = fields[:min(len(fields), int(share)<<9)]
		mail := costly.Fill(header+fields+"\r\n"+text, chunk)

		costly.Check(t, margin*strangerLimit, func() { read(mail) })
		for _, replay := range replays(mail) {
			costly.Check(t, margin*replayLimit, func() { read(replay) })
		}
	})
}

func BenchmarkHostileMail(b *testing.B) {
	mails := costly.Mails()
	for _, name := range slices.Sorted(maps.Keys(mails)) {
		kinds := replays(mails[name])
		kinds["stranger"] = mails[name]
		for _, kind := range []string{"stranger", "bounce", "canary"} {
			b.Run(kind+"/"+name, func(b *testing.B) {
				for b.Loop() {
					read(kinds[kind])
				}
			})
		}
	}
}
