package graph

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/reader"
)

// This file searches the stray folders for missing canaries, when reader.Recorder says so. One request lists the newest
// messages of the whole mailbox (learn.microsoft.com/graph/api/user-list-messages), however many folders it has. While
// a stray folder gets canaries, that request follows each scan.

const (
	searchDepth = 100 // messages that a search lists
	maxTries    = 3   // fetches of one of them
)

// search is what the searches have found so far.
type search struct {
	watchedIDs map[*folder]string // of the watched folders
	strays     map[string]*folder // by ID; each has only the messages of the last listing, and no name at first
}

// stray is a listed message that is not in a watched folder.
type stray struct {
	*item
	folderID string
}

// searchStrays makes a search if one is due, or if a stray folder is watched. Its failure does not fail the mailbox.
func (m *Mailbox) searchStrays(ctx context.Context) {
	isWatching := slices.ContainsFunc(slices.Collect(maps.Values(m.search.strays)), (*folder).isWatchedStray)
	if m.recorder.IsSearchDue() {
		m.recorder.RecordSearch(1)
	} else if !isWatching || m.recorder.IsSearchResting() {
		return
	}

	began := time.Now()
	if failed := m.readStrays(ctx); failed != nil && ctx.Err() == nil {
		m.recorder.RecordFailedSearch(began, &failed.probe)
	}
}

func (f *folder) isWatchedStray() bool { return f.GetsCanaries() || len(f.deletions) > 0 }

func (m *Mailbox) readStrays(ctx context.Context) *failure {
	listed, failed := m.listStrays(ctx)
	if failed != nil {
		return failed
	}

	more := newTurn(fetchTime)
	for _, msg := range m.search.keepOnly(listed) {
		if msg.read || msg.failures >= maxTries || !msg.isDue() || !more() {
			continue
		}
		if failed := m.fetchStray(ctx, msg); failed != nil {
			return failed
		}
	}

	for _, f := range m.search.strays {
		if failed := m.fetchWaiting(ctx, f); failed != nil {
			return failed
		}
		if failed := m.deleteDue(ctx, f); failed != nil {
			return failed
		}
	}
	return nil
}

// listStrays returns those of the mailbox's newest messages that are in no watched folder, newest first.
func (m *Mailbox) listStrays(ctx context.Context) (listed []stray, failed *failure) {
	query := url.Values{
		"$select":  {"receivedDateTime,parentFolderId"},
		"$orderby": {"receivedDateTime desc"},
		"$top":     {strconv.Itoa(searchDepth)},
	}
	res, failed := m.client.call(ctx, http.MethodGet, m.client.userURL("/messages?"+query.Encode()), nil)
	if failed != nil {
		return nil, failed
	}
	var page deltaPage
	if json.Unmarshal(res.body, &page) != nil || page.Value == nil {
		return nil, unknownFailure(errors.New("the answer is not a list of messages"))
	}

	for _, raw := range page.Value[:min(len(page.Value), searchDepth)] {
		var place struct {
			ID string `json:"parentFolderId"`
		}
		msg, ok := parseEntry(raw)
		if !ok || json.Unmarshal(raw, &place) != nil || place.ID == "" || len(place.ID) > maxID {
			continue
		}

		isOld := !msg.Received.IsZero() && time.Since(msg.Received) > maxAge
		isKnown := func(f *folder) bool { return f.messages[msg.ID] != nil || f.removed.isReplay(msg) }
		if !isOld && !slices.ContainsFunc(m.folders, isKnown) {
			msg.listed = time.Now()
			listed = append(listed, stray{msg, place.ID})
		}
	}
	if listed == nil {
		return nil, nil
	}

	// A message may be in a watched folder, although the delta query has not listed it yet.
	if failed := m.identifyFolders(ctx); failed != nil {
		return nil, failed
	}
	watched := slices.Collect(maps.Values(m.search.watchedIDs))
	return slices.DeleteFunc(listed, func(msg stray) bool { return slices.Contains(watched, msg.folderID) }), nil
}

// identifyFolders looks up the IDs of the watched folders, once. The folder of sent mail may be missing.
func (m *Mailbox) identifyFolders(ctx context.Context) *failure {
	if m.search.watchedIDs == nil {
		m.search.watchedIDs = map[*folder]string{}
	}
	for _, f := range m.folders {
		if _, isFailing := f.RetryTime(); isFailing && f.Role == reader.Sent || m.search.watchedIDs[f] != "" {
			continue
		}

		about, failed := m.lookUpFolder(ctx, f.Name)
		if failed != nil {
			return failed
		}
		m.search.watchedIDs[f] = about.ID
	}
	return nil
}

// mailFolder is Graph's description of a folder.
type mailFolder struct {
	ID   string `json:"id"`
	Name string `json:"displayName"`
}

// lookUpFolder describes the folder with a well-known name or an ID.
func (m *Mailbox) lookUpFolder(ctx context.Context, name string) (about mailFolder, failed *failure) {
	link := m.client.userURL("/mailFolders/" + url.PathEscape(name) + "?$select=displayName")
	res, failed := m.client.call(ctx, http.MethodGet, link, nil)
	if failed == nil && (json.Unmarshal(res.body, &about) != nil || about.ID == "") {
		failed = unknownFailure(errors.New("the answer does not describe a folder"))
	}
	return about, failed
}

// keepOnly makes a listing the content of the stray folders. It returns the listing with the items that were known.
func (s *search) keepOnly(listed []stray) []stray {
	before := map[string]*item{}
	for _, f := range s.strays {
		maps.Copy(before, f.messages)
		clear(f.messages)
	}

	strays := map[string]*folder{}
	for id, f := range s.strays {
		if f.isWatchedStray() {
			strays[id] = f
		}
	}
	for i, msg := range listed {
		empty := &folder{Folder: reader.Folder{Role: reader.Stray}, messages: map[string]*item{}}
		strays[msg.folderID] = cmp.Or(strays[msg.folderID], s.strays[msg.folderID], empty)
		listed[i].item = cmp.Or(before[msg.ID], msg.item)
		strays[msg.folderID].messages[msg.ID] = listed[i].item
	}
	s.strays = strays
	return listed
}

// fetchStray passes a message to the recorder. It returns a failure unless that may concern this message alone.
func (m *Mailbox) fetchStray(ctx context.Context, msg stray) *failure {
	f := m.search.strays[msg.folderID]
	res, failed := m.client.call(ctx, http.MethodGet, m.messageURL(msg.item)+"/$value", nil)
	if failed != nil || len(res.body) == 0 {
		msg.postpone()
		if failed == nil || failed.status() == http.StatusNotFound || failed.status() != 0 && failed.isAboutMessage() {
			return nil
		}
		return failed
	}

	if f.Name == "" {
		about, _ := m.lookUpFolder(ctx, msg.folderID) // the ID will do for a name
		f.Name = probes.Clean(cmp.Or(about.Name, msg.folderID))
	}
	m.emitSighting(f, msg.item, msg.Received, res.body)
	return nil
}
