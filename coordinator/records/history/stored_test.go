package history

import (
	"testing"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/testing/stored"
)

func TestStoredFieldsAreNamed(t *testing.T) {
	stored.Check(t, summary{}, storedSpan{}, downtime.Lane{})
}
