package graphtest

import (
	"cmp"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// folderIDPrefix begins the ID of each folder. The rest is its name, so any folder exists that Put has been given.
const folderIDPrefix = "AAMkAGI2"

func folderID(name string) string { return folderIDPrefix + hex.EncodeToString([]byte(name)) }

// describeFolder answers for a well-known name or an ID.
func describeFolder(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	if encoded, isID := strings.CutPrefix(name, folderIDPrefix); isID {
		name = string(must(hex.DecodeString(encoded)))
	} else {
		name = strings.ToLower(name)
	}
	writeJSON(w, http.StatusOK, map[string]string{"id": folderID(name), "displayName": name})
}

// listMessages answers with the newest messages of all folders.
func (t *Tenant) listMessages(w http.ResponseWriter, r *http.Request) {
	top, err := strconv.Atoi(cmp.Or(r.FormValue("$top"), "10"))
	if err != nil || top < 1 || top > 1000 {
		WriteError(w, r, http.StatusBadRequest, "BadRequest")
		return
	}

	all := slices.SortedFunc(maps.Values(t.messages), func(a, b item) int {
		return cmp.Or(b.received.Compare(a.received), strings.Compare(b.id, a.id))
	})
	page := []map[string]string{}
	for _, m := range all[:min(len(all), top)] {
		page = append(page, map[string]string{
			"id": m.id, "receivedDateTime": m.received.UTC().Format(time.RFC3339), "parentFolderId": folderID(m.folder),
		})
	}
	writeJSON(w, http.StatusOK, map[string]any{"value": page})
}
