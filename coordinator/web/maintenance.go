package web

import (
	"net/http"

	"mailquorum/internal/api"
)

func (s *server) getMaintenance(w http.ResponseWriter, r *http.Request) error {
	if s.Maintenance == nil {
		return api.ErrNotFound
	}
	return writeJSON(w, r, s.Maintenance())
}
