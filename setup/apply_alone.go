package setup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"mailquorum/internal/wait"
)

// The errors of ApplyAlone if the daemon does not answer.
var (
	ErrNotRunning  = errors.New("the configuration is valid, but the monitor is not running on this host")
	ErrNotReloaded = errors.New("the monitor has not reloaded")
)

// Daemon is the way to ask the daemon on this host.
type Daemon struct {
	Listen string // the host:port of its HTTP server, by the file that it runs; "": unknown

	// AskState returns the regions as the daemon at a host:port sees them, or nil if none answers there.
	AskState func(ctx context.Context, address string) []RegionState
}

// ApplyAlone does for a file without regions what Apply does for a cluster. The daemon signs such a file by itself, so
// this has it reload, and blocks for up to o.Wait until it has.
func (h Host) ApplyAlone(ctx context.Context, d *Draft, o Options, daemon Daemon) (Result, error) {
	state, err := h.ReadState()
	if err != nil {
		return Result{}, err
	}
	if state.Invitation != nil {
		return Result{}, fmt.Errorf(
			"%s has no regions, but this host is in a cluster: "+
				"to continue with a single host, list only that host under regions", h.File)
	}
	if faults := h.FindAccessFaults(d); len(faults) > 0 {
		return Result{}, errors.New(strings.Join(faults, "\n"))
	}

	var version uint64
	var regions []RegionState
	if state.Newest != nil {
		next, err := state.PlanAlone(d)
		if err != nil {
			return Result{}, err
		}
		version = next.Version
		if daemon.Listen != "" {
			regions = daemon.AskState(ctx, daemon.Listen)
		}

		hasRefused := regions != nil && regions[0].Problem != "" // a reload clears that, once the edit is undone
		hasClosedLogin := regions != nil && regions[0].LoginProblem != ""
		if next == state.Newest && !hasRefused && !hasClosedLogin {
			return Result{Version: version}, nil
		}
	}

	if err := o.Review(ctx, OpenPrevious(state.Newest, state.Key), d); err != nil || o.DryRun {
		return Result{Changed: true}, err
	}
	if regions == nil {
		return Result{}, ErrNotRunning
	}

	regions, err = h.reloadDaemon(ctx, daemon, o.Wait, d.File.HTTP.Listen)
	return Result{Changed: true, Version: version, Regions: regions}, err
}

// reloadDaemon has the daemon reload, and then asks for its state at its old address or at the new one.
func (h Host) reloadDaemon(
	ctx context.Context, daemon Daemon, limit time.Duration, newAddress string,
) ([]RegionState, error) {
	if err := h.RequestReload(); err != nil {
		return nil, err
	}

	daemon.AskState(ctx, daemon.Listen) // that makes it look for the request now

	end := time.Now().Add(limit)
	for time.Now().Before(end) && wait.For(ctx, 100*time.Millisecond) {
		if h.IsReloadPending() {
			continue
		}

		for _, address := range []string{daemon.Listen, newAddress} {
			if regions := daemon.AskState(ctx, address); regions != nil {
				return regions, nil
			}
		}
	}
	return nil, fmt.Errorf("%w within %v: check its log", ErrNotReloaded, limit)
}
