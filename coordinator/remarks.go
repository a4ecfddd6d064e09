package coordinator

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
)

// Limits on remarks.
const (
	maxAuthor        = 100  // bytes
	maxProviderName  = 253  // bytes, as a host name
	maxRemarkText    = 2000 // characters
	maxSilenceLength = 7 * 24 * time.Hour
	maxClockSkew     = 5 * time.Minute
	maxBeforeOnset   = 24 * time.Hour       // a provider may acknowledge before we notice
	maxPublishedAge  = 400 * 24 * time.Hour // older remarks are not offered to the other nodes again at a start
)

// remarks validates people's remarks and shares them between the coordinators.
type remarks struct {
	*Config
	changed func(now time.Time) // is called for each remark that may begin or end a silence or a drill

	adding   sync.Mutex // lets AddRemark see that a request is a repeat, even of one that is under way
	entering sync.Mutex // lets publishWindow take one window at a time

	mu     sync.Mutex
	quotas map[string]quota // by coordinator
}

func newRemarks(cfg *Config, changed func(time.Time)) *remarks {
	rs := &remarks{Config: cfg, changed: changed, quotas: map[string]quota{}}
	for _, n := range cfg.Node.Roster.Coordinators() {
		rs.quotas[n.Name] = quota{}
	}
	for _, r := range cfg.Store.ListRemarks() {
		if q := rs.quotas[r.Signer]; q != nil && r.Kind != api.End && isSignedByMember(cfg.Node.Roster, r) {
			q.add(r.Made, r.Remark)
		}
	}
	return rs
}

// isSignedByMember reports whether a key of the roster has signed a saved remark. The signer's name does not
// show that: a new host may have taken it, and a remark from another coordinator's history may be false.
func isSignedByMember(ro *roster.Roster, r store.Remark) bool {
	e, err := wire.Parse(r.Raw)
	if err == nil {
		_, err = e.Verify(ro)
	}

	var signed api.Remark
	return err == nil && e.Node == r.Signer && api.UnmarshalStored(e.Body, &signed) == nil && signed.ID == r.ID
}

// runOut is within what time a removed host's silence or maintenance must end to be left to run out. A host
// may be lost and replaced in the middle of a maintenance window, which must then alert nobody.
const runOut = 2 * time.Hour

// staysInForce reports whether a saved remark still counts, whoever has signed it.
func (rs *remarks) staysInForce(now time.Time, r store.Remark) bool {
	isNearlyOver := !r.From.After(now) && r.Until.Sub(now) <= runOut
	return isNearlyOver || isSignedByMember(rs.Node.Roster, r)
}

// endSilencesOfRemovedHosts ends the long and the future silences and maintenance whose signer has left the
// roster. That host may have been stolen, and nobody can tell its true remarks from the false ones.
func (rs *remarks) endSilencesOfRemovedHosts() {
	now := time.Now().UTC().Truncate(time.Second)
	for _, r := range rs.listSilences() {
		if r.IsFromFile() || !now.Before(r.Until) || rs.staysInForce(now, r) {
			continue
		}

		rs.Node.Log.Warn("ending a silence or maintenance, because the host that took it was removed",
			"host", r.Signer, "author", r.Author, "services", r.ServiceNames(), "from", r.From, "until", r.Until,
			"hint", "enter it again if you still want it")
		end := api.Remark{ID: strings.ToLower(rand.Text()), Made: now, Kind: api.End, Of: r.ID, Author: "mailquorum"}
		if err := rs.publishRemark(end); err != nil {
			rs.Node.Log.Warn("cannot save the end of a silence", "err", err)
		}
	}
}

// answerRepeat returns what a form did when it was first sent. It does not confirm what has been ended since.
func (rs *remarks) answerRepeat(r api.Remark) (api.Remark, error) {
	if rs.hasEnded(r.ID) {
		return r, fmt.Errorf("%w: this form was sent before, and its %s has been ended since. "+
			"Send it again for a new one", api.ErrInvalid, r.Kind)
	}

	all := rs.Store.ListRemarks()
	return all[slices.IndexFunc(all, func(first store.Remark) bool { return first.ID == r.ID })].Remark, nil
}

// publishRemark validates, signs, saves and sends a remark that was made at this coordinator.
func (rs *remarks) publishRemark(r api.Remark) error {
	if rs.Store.HasRemark(r.ID) {
		return nil
	}

	if _, err := rs.encodeRemark(r); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	now := time.Now()
	if err := rs.checkTarget(now, r); err != nil {
		return err
	}

	var parts []store.Remark
	for _, part := range rs.splitRemark(r) {
		signed, err := rs.signRemark(part)
		if err == nil {
			err = rs.takeQuota(now, signed)
		}
		if err != nil {
			return err
		}
		parts = append(parts, signed)
	}

	var notSaved error
	for _, signed := range parts {
		if err := rs.Store.Commit(store.Change{Remark: &signed}); err != nil {
			notSaved = fmt.Errorf("%w: %w", api.ErrNotSaved, err)
		}
		gossipSigned(rs.Node, signed.Raw)
	}
	rs.Node.Log.Info("remark added",
		"kind", r.Kind, "author", r.Author, "incident", r.Incident, "services", r.ServiceNames(), "until", r.Until)

	rs.changed(now)
	return notSaved
}

// signRemark returns api.ErrInvalid if the other hosts would not accept the result.
func (rs *remarks) signRemark(r api.Remark) (store.Remark, error) {
	body, err := rs.encodeRemark(r)
	if err != nil {
		return store.Remark{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	signed := store.Remark{Remark: r, Signer: rs.Node.Name, Raw: rs.Node.Seal(wire.KindRemark, body)}
	envelope := wire.Envelope{Kind: wire.KindRemark, Node: signed.Signer, Body: body}
	if _, err := wire.NewRetained(rs.Node.Roster, envelope, signed.Raw); err != nil {
		return signed, fmt.Errorf("%w: this is too large for the other hosts: shorten the text, or name fewer domains at once",
			api.ErrInvalid)
	}
	return signed, nil
}

var errEmptyUpdate = errors.New("an update needs a text, and the incident that it is about")

// encodeRemark returns a remark as JSON, or an error if its fields are invalid. Sender and receiver both call it, so it
// must not depend on the configuration, which they may run in different versions.
func (rs *remarks) encodeRemark(r api.Remark) ([]byte, error) {
	switch {
	case r.Author == "" || len(r.Author) > maxAuthor:
		return nil, fmt.Errorf("expected an author of at most %d bytes", maxAuthor)
	case utf8.RuneCountInString(r.Text) > maxRemarkText:
		return nil, fmt.Errorf("the text has %d characters, and the limit is %d", utf8.RuneCountInString(r.Text), maxRemarkText)
	case len(r.Provider) > maxProviderName || len(r.ProviderKind) > maxProviderName:
		return nil, fmt.Errorf("provider: expected at most %d bytes", maxProviderName)
	case len(r.ID) > 64 || !roster.ValidName(r.ID) || r.Made.IsZero():
		return nil, errors.New("expected an ID and a creation time")
	case len(r.Services) > roster.MaxServices || len(r.ForAll) > len(r.Services) || len(r.Providers) > roster.MaxServices:
		return nil, errors.New("expected a list of different services, or none for all")
	}

	lacksIncident := r.Incident == "" || r.At.IsZero()
	switch r.Kind {
	case api.ProviderConfirmed, api.Acknowledged, api.Note, api.Responsible:
		if lacksIncident || r.Kind == api.Note && r.Text == "" {
			return nil, errors.New("expected an incident, and a text for a note")
		}
	case api.FalseAlarm:
		if lacksIncident || strings.TrimSpace(r.Text) == "" && !r.Withdraws {
			return nil, errors.New("a false alarm needs an incident, and a text that says why it was one")
		}
	case api.Update:
		if lacksIncident || r.Text == "" && r.Of == "" {
			return nil, errEmptyUpdate
		}
	case api.Announcement:
		if strings.TrimSpace(r.Text) == "" {
			return nil, errors.New("an announcement needs a text")
		}
		if r.Incident != "" || !r.From.IsZero() || !r.Until.IsZero() {
			return nil, errors.New("an announcement has no incident and no times: it is shown from now until it is ended")
		}
	case api.Maintenance, api.Silence, api.Drill:
		if i := slices.IndexFunc(r.Services, func(service string) bool { return !roster.ValidName(service) }); i >= 0 {
			return nil, errNoService(r.Services[i])
		}
		if !r.From.Before(r.Until) || r.Until.Sub(r.From) > maxSilenceLength {
			return nil, errors.New("expected an end after the start, and at most 7 days between them")
		}
		if r.Kind == api.Drill && (len(r.Services) == 0 || r.Until.Sub(r.Made) > maxDrillLength) {
			return nil, errors.New("a test alert needs a domain or route, and lasts at most an hour")
		}
	case api.End:
		if r.Of == "" {
			return nil, errors.New("expected the ID of the announcement, silence or maintenance to end")
		}
	default:
		return nil, fmt.Errorf("kind %q: expected provider_confirmed, note, responsible, false_alarm, "+
			"update, announcement, maintenance, silence, end or %s", r.Kind, api.Drill)
	}
	return api.MarshalStored(r)
}

func errNoService(name string) error {
	return fmt.Errorf("there is no domain, service or provider %q: `mailquorum status` lists the domains, "+
		"and their gateways and mailbox providers have the names that alerts give them", name)
}

// checkTarget checks the services, incident or silence that a remark refers to. Remarks from other
// coordinators skip this, because they can arrive before their target.
func (rs *remarks) checkTarget(now time.Time, r api.Remark) error {
	if r.Kind == api.Silence && !now.Before(r.Until) {
		return fmt.Errorf("%w: this silence would be over already: expected an end in the future", api.ErrInvalid)
	}
	if strings.ContainsFunc(r.Author, unicode.IsControl) {
		return fmt.Errorf("%w: expected an author on one line, without control characters", api.ErrInvalid)
	}
	for _, service := range r.Services {
		if _, known := rs.Node.Roster.Service(service); !known {
			return fmt.Errorf("%w: %w", api.ErrInvalid, errNoService(service))
		}
	}
	if r.Kind == api.End && r.At.IsZero() && !rs.isOpenAnnouncement(r.Of) {
		pending := rs.pendingSilences(now)
		i := slices.IndexFunc(pending, func(s api.Remark) bool { return s.ID == r.Of })
		switch {
		case i < 0:
			return fmt.Errorf("%w: no active or scheduled maintenance or silence has the ID %q; "+
				"mailquorum status lists their IDs", api.ErrNotFound, r.Of)
		case pending[i].IsFromFile():
			return fmt.Errorf("%w: %s is a window of the configuration file: edit the file to end it", api.ErrInvalid, r.Of)
		}
	}

	if r.Incident == "" {
		return nil
	}
	in, ok := rs.Store.Incident(r.Incident)
	if !ok {
		return api.ErrNoIncident
	}
	if r.Kind == api.ProviderConfirmed && r.Withdraws && in.ProviderConfirmed.IsZero() {
		return fmt.Errorf("%w: no confirmation of the provider is recorded for this incident", api.ErrInvalid)
	}
	if err := checkFalseAlarm(r, in); err != nil {
		return err
	}

	if earliest := in.Onset.Add(-maxBeforeOnset); r.At.Before(earliest) || r.At.After(now.Add(maxClockSkew)) {
		const layout = "2006-01-02 15:04 MST"
		return fmt.Errorf("%w: %s is outside this incident: "+
			"expected a time between %s and now (include the date if it was not today)",
			api.ErrInvalid, r.At.In(rs.Zone).Format(layout), earliest.In(rs.Zone).Format(layout))
	}
	return nil
}

// receiveRemark saves a remark that was made at another coordinator.
func (rs *remarks) receiveRemark(e wire.Envelope, raw []byte) (forward bool) {
	r := store.Remark{Signer: e.Node, Raw: bytes.Clone(raw)}
	err := api.UnmarshalStored(e.Body, &r.Remark)
	if err == nil {
		_, err = rs.encodeRemark(r.Remark)
	}
	if err != nil {
		rs.Node.CountMessage(wire.ErrMalformed)
		return false
	}

	now := time.Now()
	if rs.Store.HasRemark(r.ID) || r.Made.After(now.Add(maxClockSkew)) {
		return false
	}
	if !rs.hasEnded(r.ID) && rs.takeQuota(now, r) != nil { // the end of a window may overtake it
		return false
	}

	rs.Store.Note(store.Change{Remark: &r})
	if !r.Until.IsZero() || r.Kind == api.End {
		rs.changed(now)
	}
	return true
}

// receiveCopied takes a window from another coordinator's history as if it had come by gossip. That brings only the
// newest remarks to a host that was away.
func (rs *remarks) receiveCopied(r store.Remark) {
	if e, err := wire.Parse(r.Raw); err == nil && e.Kind == wire.KindRemark && isSignedByMember(rs.Node.Roster, r) {
		rs.receiveRemark(e, r.Raw)
	}
}

// takeQuota counts a remark against its signer's quota. The error is api.ErrInvalid.
func (rs *remarks) takeQuota(now time.Time, r store.Remark) error {
	isOpen := map[string]bool{}
	for _, open := range slices.Concat(rs.pendingSilences(now), rs.listAnnouncements()) {
		isOpen[open.ID] = true
	}

	rs.mu.Lock()
	defer rs.mu.Unlock()
	if q := rs.quotas[r.Signer]; q != nil {
		return q.take(now, r.Remark, isOpen)
	}
	return fmt.Errorf("%w: %s is no coordinator", api.ErrInvalid, r.Signer)
}

// publishSaved shares the recent remarks with nodes that may have missed them. Nobody accepts the signature
// of a former coordinator, so this one signs anew what still matters: the silences that stay in force, and
// their ends. Otherwise a replacement would alert during a maintenance window.
func (rs *remarks) publishSaved() {
	now := time.Now()
	pending := map[string]bool{}
	all := rs.Store.ListRemarks()
	for _, r := range all {
		pending[r.ID] = r.Kind != api.Drill && now.Before(r.Until) && rs.staysInForce(now, r)
	}

	for _, r := range all {
		isRelevant := pending[r.ID] || r.Kind == api.End && pending[r.Of]
		if !isRelevant && now.Sub(r.Made) >= maxPublishedAge {
			continue
		}

		switch isAccepted := rs.Node.RetainSigned(r.Raw); {
		case !isRelevant: // the histories bring it, and it would count against its signer's quota once more
		case isAccepted:
			rs.Node.Send(roster.Coordinator, r.Raw)
		default:
			if body, err := rs.encodeRemark(r.Remark); err == nil {
				gossipSigned(rs.Node, rs.Node.Seal(wire.KindRemark, body))
			}
		}
	}
}
