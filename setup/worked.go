package setup

import (
	"errors"
	"io/fs"
)

// ReadWorked returns the daemon's record of the directions of mail that have worked, or nil if there is none yet.
func (h Host) ReadWorked() ([]byte, error) {
	content, err := h.stateDir().read(workedFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return content, err
}

// SaveWorked replaces that record. It is a file of its own, so that it outlasts a damaged database.
func (h Host) SaveWorked(content []byte) error { return h.stateDir().write(workedFile, content) }
