package sqlite

import (
	"testing"

	"modernc.org/sqlite"
)

func TestCommitsUseFdatasync(t *testing.T) {
	if !sqlite.FdatasyncEnabled() {
		t.Error("commits use fsync, which writes more")
	}
}
