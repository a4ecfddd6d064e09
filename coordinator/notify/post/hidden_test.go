package post

import (
	"io"
	"net/http"
	"testing"
)

func TestAFailureInTheBodyOfASuccessIsAFailure(t *testing.T) {
	const teams = "Webhook message delivery failed with error: Microsoft Teams endpoint returned HTTP error "
	for body, want := range map[string]*struct{ permanent, rejected bool }{
		"":                                  nil,
		"1":                                 nil,
		"ok":                                nil,
		"OK (rate limited)":                 nil,
		`{"ok": true, "success": "partly"}`: nil,
		`{"result": {"ok": false}}`:         nil,
		"Received: OK (not found)":          nil,

		"OK (not found)\n":                            {true, true},
		`{"ok":false,"msg":"Monitor not found."}`:     {true, true},
		`{"success":false,"error":"invalid-channel"}`: {true, true},
		teams + "413 with ContextId 500":              {true, true},
		teams + "429 with ContextId 1":                {false, true},
		teams + "500 with ContextId 1":                {false, false},
		"Webhook message delivery failed with error":  {false, false},
	} {
		t.Run(body, func(t *testing.T) {
			cfg := hook(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) }))
			_, err := client(t, cfg).Post(t.Context(), nil, nil)
			if want != nil {
				wantFailure(t, err, want.permanent, want.rejected)
			} else if err != nil {
				t.Errorf("error of Post = %v, want none", err)
			}
		})
	}
}
