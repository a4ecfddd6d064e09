package cmd

import (
	"os/exec"
	"strings"
	"testing"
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
