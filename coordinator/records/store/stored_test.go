package store

import (
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/testing/stored"
)

func TestStoredFieldsAreNamed(t *testing.T) {
	stored.Check(t, Machine{}, ServiceState{}, Remark{}, Job{}, Receipt{}, api.Incident{})
}
