package cmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"mailquorum/internal/api"
)

// TestAuthorWithoutEnvironment: cron and services have no $USER.
func TestAuthorWithoutEnvironment(t *testing.T) {
	want, err := exec.Command("id", "-un").Output()
	if err != nil {
		t.Skip("this user has no name: ", err)
	}
	t.Setenv("USER", "")
	if got := user(); got != strings.TrimSpace(string(want)) {
		t.Errorf("%q, want %s", got, want)
	}
}

func TestWithdrawingAnUpdate(t *testing.T) {
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) }))
	defer echo.Close()
	t.Setenv("MAILQUORUM_TOKEN", "0123456789abcdef0123456789abcdef")
	line := strings.Fields("incidents note delivery/acme/1 --public --corrects a1 --url " + echo.URL)

	for want, args := range map[string][]string{`"" to withdraw the update`: line, "the update is withdrawn": append(line, "")} {
		var out buffer
		if run(t.Context(), args, &out, &out); !strings.Contains(out.String(), want) {
			t.Errorf("%q prints %q, want %q", args, &out, want)
		}
	}
}

func TestARefusedNameLeadsToTheFlagThatConfirmsIt(t *testing.T) {
	coordinator := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodGet || strings.Contains(string(body), `"names_checked":true`) {
			io.WriteString(w, `{"id": "a1"}`)
			return
		}
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"error": "the text names b.test. %v"}`, api.ErrNamesCustomer)
	}))
	defer coordinator.Close()
	t.Setenv("MAILQUORUM_TOKEN", "0123456789abcdef0123456789abcdef")

	for flag, want := range map[string]string{"": "confirm the text with --confirm", "--confirm": "announce --end a1"} {
		var out buffer
		run(t.Context(), strings.Fields("announce a.test As at b.test. --url "+coordinator.URL+" "+flag), &out, &out)
		if !strings.Contains(out.String(), want) {
			t.Errorf("announce %s prints %q, want %q", flag, &out, want)
		}
	}
}
