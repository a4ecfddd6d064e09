package daemon

import (
	"context"
	"net"
	"os"
	"sync"
	"time"

	"mailquorum/internal/wait"
)

// NotifySystemd returns a function that sends a state to systemd, if it is there (sd_notify(3)). The
// socket stays open, so that the watchdog is fed even when no file descriptor is left.
func NotifySystemd() func(state string) {
	address := os.Getenv("NOTIFY_SOCKET")
	if address == "" {
		return func(string) {}
	}

	var mu sync.Mutex
	var conn net.Conn
	return func(state string) {
		mu.Lock()
		defer mu.Unlock()

		for range 2 { // redial once: systemd may have a new socket
			if conn == nil {
				var err error
				conn, err = net.Dial("unixgram", address)
				if err != nil {
					return // systemd's timeouts take over
				}
			}
			if _, err := conn.Write([]byte(state)); err == nil {
				return
			}
			conn.Close()
			conn = nil
		}
	}
}

// feedWatchdog pings systemd twice per watchdog interval while alive returns true, until ctx ends.
func feedWatchdog(ctx context.Context, notify func(string), alive func() bool) {
	interval, err := time.ParseDuration(os.Getenv("WATCHDOG_USEC") + "us")
	if err != nil || interval <= 0 {
		return
	}

	for first := true; ctx.Err() == nil; first = false {
		if first || alive() { // a node that has just started has had no heartbeat yet
			notify("WATCHDOG=1")
		}
		wait.For(ctx, interval/2)
	}
}
