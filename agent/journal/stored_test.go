package journal

import (
	"testing"

	"mailquorum/internal/testing/stored"
	"mailquorum/probes"
)

func TestStoredFieldsAreNamed(t *testing.T) {
	stored.Check(t, probes.Canary{}, Failure{}, tagKey{})
}
