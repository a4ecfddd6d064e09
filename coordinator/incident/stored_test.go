package incident

import (
	"testing"

	"mailquorum/internal/testing/stored"
)

func TestStoredFieldsAreNamed(t *testing.T) {
	stored.Check(t, state{})
}
