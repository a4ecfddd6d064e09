package history

import (
	"testing"

	"mailquorum/coordinator/records/timeline"
	"mailquorum/internal/testing/stored"
)

func TestStoredFieldsAreNamed(t *testing.T) {
	stored.Check(t, summary{}, storedSpan{}, timeline.Lane{})
}
