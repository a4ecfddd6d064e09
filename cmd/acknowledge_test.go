package cmd

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

func TestAcknowledgeNamesThePagersThatItDoesNotReach(t *testing.T) {
	t.Setenv("MAILQUORUM_TOKEN", "0123456789abcdef0123456789abcdef")
	for ending, pagers := range map[string][]string{
		"\n": nil,
		" The acknowledgement does not reach your pager (on-call), so acknowledge the alert there too.\n": {"on-call"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			var r api.Remark
			body, _ := io.ReadAll(request.Body)
			if err := api.UnmarshalStored(body, &r); err != nil || r.Kind != api.Acknowledged || r.Text != "calling" {
				t.Errorf("the coordinator got %s (%v), want an acknowledgement with its comment", body, err)
			}
			r.Pagers = pagers
			json.NewEncoder(w).Encode(r)
		}))
		defer server.Close()

		var out buffer
		line := "incidents acknowledge delivery/acme/3 --author ann --text calling --url " + server.URL
		want := "ann has acknowledged the alert for delivery/acme/3. " + wording.RemindersEnd + ending
		if code := run(t.Context(), strings.Fields(line), &out, &out); code != exitOK || out.String() != want {
			t.Errorf("got the exit code %d and %q, want %q", code, &out, want)
		}
	}
}
