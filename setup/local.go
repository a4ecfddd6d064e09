package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"mailquorum/internal/config"
)

// LocalHost is the host on which a command runs, with its state.
type LocalHost struct {
	Host
	State State
}

// OpenLocalHost reads the state of the host that has this configuration file. The file need not exist.
func OpenLocalHost(file string) (h LocalHost, err error) {
	h.Host = NewHost(file)
	h.State, err = h.ReadState()
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w. Run this as root, or as the user of the service", err)
	}
	return h, err
}

// Region returns the name of this host's region, or the one that it would get.
func (h LocalHost) Region() string { return h.State.RegionName(DefaultRegion()) }

// ReadOwnDraft reads the file. If there is none, the error says what to do.
func (h LocalHost) ReadOwnDraft() (*Draft, error) {
	d, err := h.ReadDraft(h.Region(), nil)
	if !errors.Is(err, fs.ErrNotExist) {
		return d, err
	}

	_, local := os.Stat(config.FileName)
	switch {
	case h.State.Invitation != nil:
		return nil, fmt.Errorf("%w. This host has joined a cluster: run this on the machine that has the configuration file",
			err)
	case local == nil && h.IsSystem() && h.File == DefaultFile():
		return nil, fmt.Errorf("%w. The %s in this directory is not used, because it belongs to another user: "+
			"name it with --config if you trust it", err, config.FileName)
	case IsSystemDirClosed():
		return nil, fmt.Errorf("%w. Run this as root to use the one in %s", err, SystemDir)
	}
	return nil, fmt.Errorf("%w. Create it with `mailquorum init`, or name another with --config", err)
}

// StartCommand returns the command that starts this host's daemon.
func (h LocalHost) StartCommand() string {
	if _, err := os.Stat("/run/systemd/system"); err == nil && h.IsSystem() {
		return "systemctl enable --now mailquorum"
	}
	return h.Command("run")
}

// Command returns a command line for this host.
func (h LocalHost) Command(words string) string {
	if h.File == DefaultFile() {
		return "mailquorum " + words
	}
	return "mailquorum " + words + " --config " + h.File
}

// SuggestRegions returns the lines for a file's first regions. This host's public name, if it has one, becomes its
// address, so that it goes on receiving mail there.
func SuggestRegions(own, publicName string, others []string) string {
	if len(others) == 0 {
		others = []string{"second", "third"}
	}

	address := cmp.Or(publicName, OwnAddress("192.0.2.1:9")) // any address on the default route
	text := fmt.Sprintf("regions:\n  %s: {address: %s}  # this host", own, address)
	for i, name := range others {
		if name != own {
			text += fmt.Sprintf("\n  %s: {address: mon%d.example.net}", name, i+2)
		}
	}
	return text
}
