package imap

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
)

// The parts that are fetched: the header, and the start of the whole message if the header is
// not enough. PEEK leaves the message unseen.
var (
	headerSection = &imap.FetchItemBodySection{
		Specifier: imap.PartSpecifierHeader,
		Peek:      true,
		Partial:   &imap.SectionPartial{Size: maxHeader},
	}
	textSection = &imap.FetchItemBodySection{
		Peek:    true,
		Partial: &imap.SectionPartial{Size: message.MaxTextSize},
	}
)

const maxHeader = 64 << 10 // bytes

// fetched is the fetched part of a message.
type fetched struct {
	uid      imap.UID
	internal time.Time
	size     int64
	content  []byte
}

// readBatch fetches unread messages, given in ascending order, and passes them to the handler.
//
// A single message can make the server refuse the batch, or break the connection. After a
// failure nextBatch therefore halves the batch until that message is alone and gets postponed.
// A refusal does not end the session.
func (s *session) readBatch(ctx context.Context, f *folder, uids []imap.UID) error {
	msgs, err := s.fetchHeaders(ctx, f, uids)
	if err == nil {
		err = s.deliverMessages(ctx, f, msgs)
	}
	var cause *failure
	if !errors.As(err, &cause) {
		return err
	}

	f.suspect = uids[0]
	mayBeTheMessage := cause.probe.Outcome == probes.Unknown || cause.lost
	cause.skipsMessage = mayBeTheMessage && !f.isPostponed(uids[0])
	if len(uids) == 1 {
		f.suspect = 0
		s.postponeWithheld(ctx, f, uids[0], cause)
	}

	if cause.refused {
		return nil
	}
	return err
}

// postponeWithheld schedules a retry for a message that the server did not return. If the
// newest message stays withheld for Config.Watchdog, it calls Handler.Failed once.
func (s *session) postponeWithheld(ctx context.Context, f *folder, uid imap.UID, cause *failure) {
	least := time.Minute // the message broke the connection
	if cause.refused {
		least = 0
	}
	age := f.postponeMessage(uid, time.Now(), least)
	s.m.cfg.Log.Debug("the server lists a message but does not return it",
		"folder", probes.Clean(f.Name), "uid", uid, "for", age, "err", cause)

	justTimedOut := age >= s.m.cfg.Watchdog && age < 2*s.m.cfg.Watchdog
	if cause.refused && uid == f.last && justTimedOut && f.Role != reader.Stray {
		s.m.saveTranscript(ctx, s.tap, cause)
		s.m.recorder.RecordFailure(cause.probe)
		s.nextScan = time.Now()
	}
}

func withheldFailure(text string) *failure {
	f := unknownFailure("fetch", errors.New(text),
		"the server answers OK but omits the message: other mail programs cannot read it either")
	f.refused = true
	return f
}

// fetchHeaders returns the headers of messages in ascending order. A missing message that is no
// longer listed was deleted. It requests the others once more, because go-imap mistakes an
// unsolicited FETCH with flags for the answer and drops the real one.
func (s *session) fetchHeaders(ctx context.Context, f *folder, uids []imap.UID) (msgs []fetched, err error) {
	ask := imap.UIDSetNum(uids...)
	for range 2 {
		more, err := s.fetch(ask, headerSection)
		if err != nil {
			return nil, err
		}
		for _, m := range more {
			if ask.Contains(m.uid) {
				msgs = append(msgs, m)
			}
		}
		slices.SortFunc(msgs, func(a, b fetched) int { return cmp.Compare(a.uid, b.uid) })

		left := slices.DeleteFunc(slices.Clone(uids), func(uid imap.UID) bool {
			return slices.ContainsFunc(msgs, func(m fetched) bool { return m.uid == uid })
		})
		if len(left) == 0 {
			return msgs, nil
		}

		ask = imap.UIDSetNum(left...)
		listed, _, err := s.uidsOf(ask)
		if err != nil {
			return nil, err
		}
		ask = nil
		for _, uid := range left {
			if slices.Contains(listed, uid) {
				ask.AddNum(uid)
			} else {
				f.markRead(uid)
			}
		}
		if len(ask) == 0 {
			return msgs, nil
		}
	}

	left, _ := ask.Nums()
	for _, uid := range left {
		s.postponeWithheld(ctx, f, uid, withheldFailure("the server lists a message but does not return it"))
	}
	return msgs, nil
}

// deliverMessages fetches texts where needed and passes the messages to the handler. Bounces,
// canaries without a tag and our content canaries need their text. Altered and sampled canaries get it
// too, except on a retry.
func (s *session) deliverMessages(ctx context.Context, f *folder, msgs []fetched) error {
	var needText, mustHaveText []imap.UID
	for _, msg := range msgs {
		tags := message.TagsIn(msg.content)
		switch {
		case s.m.recorder.IsContent(&f.Folder, tags), len(tags) == 0 && message.NeedsText(msg.content, s.m.cfg.Senders):
			needText = append(needText, msg.uid)
			mustHaveText = append(mustHaveText, msg.uid)
		case len(tags) > 0:
			wantsText := message.IsSampled(tags[0]) || message.BodyDiffers(msg.content, msg.size)
			if wantsText && !f.isPostponed(msg.uid) {
				needText = append(needText, msg.uid)
			}
		}
	}

	texts := map[imap.UID][]byte{}
	for uids := range slices.Chunk(needText, textBatchSize) {
		whole, err := s.fetch(imap.UIDSetNum(uids...), textSection)
		if err != nil {
			return err
		}
		for _, msg := range whole {
			texts[msg.uid] = msg.content
		}
	}

	for _, uid := range mustHaveText {
		if texts[uid] == nil {
			s.postponeWithheld(ctx, f, uid, withheldFailure("the server does not return the text of a message"))
			msgs = slices.DeleteFunc(msgs, func(m fetched) bool { return m.uid == uid })
		}
	}

	if slices.ContainsFunc(msgs, func(m fetched) bool { return f.isPostponed(m.uid) }) {
		f.retryPostponed() // the server has recovered
	}
	s.emitSightings(f, msgs, texts)
	return nil
}

// fetch returns one part of each message in the set, and skips messages that come without it.
func (s *session) fetch(set imap.UIDSet, part *imap.FetchItemBodySection) (msgs []fetched, err error) {
	opts := &imap.FetchOptions{
		UID:          true,
		InternalDate: true,
		RFC822Size:   true,
		BodySection:  []*imap.FetchItemBodySection{part},
	}
	err = s.runCommand("fetch", guard.IMAPFetch, func() error {
		cmd := s.client.Fetch(set, opts)
		for data := cmd.Next(); data != nil; data = cmd.Next() {
			if msg, ok := readMessage(data, part.Partial.Size); ok {
				msgs = append(msgs, msg)
			}
		}
		return cmd.Close()
	})
	return msgs, err
}

// readMessage reads one FETCH response and reports whether it has a UID and content.
func readMessage(data *imapclient.FetchMessageData, limit int64) (msg fetched, ok bool) {
	for item := data.Next(); item != nil; item = data.Next() {
		switch item := item.(type) {
		case imapclient.FetchItemDataUID:
			msg.uid = item.UID
		case imapclient.FetchItemDataInternalDate:
			msg.internal = item.Time
		case imapclient.FetchItemDataRFC822Size:
			msg.size = item.Size
		case imapclient.FetchItemDataBodySection:
			if item.Literal != nil {
				// A read error also fails the command. The library discards the excess.
				msg.content, _ = io.ReadAll(io.LimitReader(item.Literal, limit))
				ok = len(msg.content) > 0 // some servers return "" until they have the mail
			}
		}
	}
	return msg, ok && msg.uid != 0
}

// emitSightings passes messages to the recorder and schedules our canaries for deletion.
func (s *session) emitSightings(f *folder, msgs []fetched, texts map[imap.UID][]byte) {
	if len(msgs) == 0 {
		return
	}

	sightings := make([]reader.Sighting, len(msgs))
	for i, msg := range msgs {
		listed := f.markRead(msg.uid)
		sightings[i] = reader.Sighting{
			UID:         uint32(msg.uid),
			UIDValidity: f.validity,
			Internal:    msg.internal,
			At:          listed,
			Size:        msg.size,
			Header:      msg.content,
			Text:        texts[msg.uid],
		}
	}

	for i, owner := range s.m.recorder.RecordMail(&f.Folder, sightings) {
		uid := msgs[i].uid
		switch owner {
		case reader.Stranger:
			f.foreign = true
		case reader.OtherAgent:
			f.leaveForNextProcess(uid)
		case reader.Ours, reader.Quoted:
			if f.Role != reader.Sent && !sightings[i].IsContent() {
				s.m.removeExpectation()
			}
			if owner == reader.Ours && s.canDelete {
				f.addDeletion(s.newDeletion(uid, sightings[i]))
			} else if owner == reader.Ours {
				s.m.recorder.RecordDeletion(&f.Folder, errNoUIDPlus)
			}
		}
	}
}

// newDeletion returns the deletion of one of our canaries. One that lacks its attachment needs no second look:
// a message never changes (RFC 9051 section 2.3.1.1), so the attachment comes under a new UID.
func (s *session) newDeletion(uid imap.UID, mail reader.Sighting) deletion {
	d := deletion{uid: uid, due: time.Now().Add(s.m.cfg.Keep)}
	if mail.LacksAttachment() {
		d.due = reader.Latest(d.due, mail.AttachmentDeadline)
		d.mayBeGone = true
	}
	return d
}
