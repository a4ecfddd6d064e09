package wizard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"mailquorum/daemon"
	"mailquorum/internal/config"
	"mailquorum/probes/oauth"
)

// SignIn has a person sign in with a browser. It blocks until that is done, for at most 15 minutes.
func SignIn(cmd *Console, a *config.NodeAccount) (oauth.Grant, error) {
	s, err := oauth.StartSignIn(daemon.Prober{Network: cmd.Network}.OAuthConfig(a), a.OAuth.Authorize)
	if err != nil {
		return oauth.Grant{}, err
	}

	cmd.PrintErrf("\nOpen this address, and sign in as %s, not as yourself:\n\n  %s\n\n"+
		"A browser on another machine ends at a page that does not load. Paste that page's address here.\n",
		a.Username, s.URL)
	if daemon.IsTerminal(cmd.OutOrStdout()) {
		openBrowser(s.URL)
	}

	errTimeout := errors.New("nobody signed in within 15 minutes")
	ctx, cancel := context.WithTimeoutCause(cmd.Context(), 15*time.Minute, errTimeout)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	reading.Go(func() { readPastedAddress(ctx, cmd, s) })

	grant, err := s.Wait(ctx)
	e, isRefusal := errors.AsType[*oauth.Error](err)
	if isRefusal && e.Hint() != "" && e.Code != "invalid_grant" { // that hint is about refresh tokens
		err = fmt.Errorf("%w. What to do: %s", err, e.Hint())
	}
	return grant, err
}

// openBrowser tries to open an address on this machine's desktop.
func openBrowser(address string) {
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	} else if os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") == "" {
		return
	}

	if os.Getenv("SSH_CONNECTION") == "" && os.Geteuid() != 0 {
		go exec.Command(program, address).Run() // if it fails, the address is on the screen
	}
}

// readPastedAddress reads lines until one answers the sign-in, or input or ctx ends. It polls, because
// a read that stayed blocked would take the answer to the next question.
func readPastedAddress(ctx context.Context, cmd *Console, s *oauth.SignIn) {
	in, ok := cmd.InOrStdin().(*os.File)
	if !ok {
		return
	}

	var line []byte
	b := make([]byte, 1)
	for ctx.Err() == nil {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(in.Fd()), Events: unix.POLLIN}}, 100); n < 1 {
			continue
		}
		if _, err := in.Read(b); err != nil {
			return
		}
		line = append(line, b[0])
		if b[0] != '\n' {
			continue
		}

		err := s.Answer(string(line))
		if err == nil {
			return
		}
		cmd.PrintErrf("Try again: %v\n", err)
		line = nil
	}
}
