package terms

import (
	"testing"

	"mailquorum/internal/testing/stored"
)

func TestStoredFieldsAreNamed(t *testing.T) {
	stored.Check(t, Configuration{})
}
