package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/coordinator/web"
	"mailquorum/tests/cluster"
)

// options are the demo's flags.
type options struct {
	once    bool   // exit after the story
	domains int    // with more than one, the story is that of a service provider
	listen  string // host:port of the status page
}

// runStory plays the story, and fails if an event is not as expected. With once it then returns.
// Otherwise it lets the user inject faults until ctx ends.
func (c clock) runStory(ctx context.Context, opt options) (err error) {
	listener, err := net.Listen("tcp", opt.listen)
	if err != nil {
		return fmt.Errorf("listening for the status page: %w", err)
	}
	defer listener.Close()

	dir, err := makeTempDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	var s *story
	c.run(func() { s, err = newStory(os.Stdout, dir, opt.domains) })
	if err != nil {
		return err
	}
	defer c.run(func() { err = errors.Join(err, s.w.Close()) })

	server := &http.Server{
		Handler:           c.bridge(cluster.ButtonHandler(http.HandlerFunc(s.servePage), s.act)),
		ReadHeaderTimeout: 5 * time.Second,
	}
	go server.Serve(listener)
	defer server.Close()

	ticking, stopTicking := context.WithCancel(context.Background())
	var ticker sync.WaitGroup
	ticker.Go(func() { c.advance(ticking) })
	defer ticker.Wait()
	defer stopTicking()

	url := "http://" + listener.Addr().String()
	fmt.Print(opt.introduction(url))

	err = c.play(ctx, s)
	switch {
	case ctx.Err() != nil && opt.once:
		return errors.New("the demo was interrupted")
	case ctx.Err() != nil:
		return nil
	case err != nil:
		return err
	}

	fmt.Print(opt.nextSteps(url))
	if opt.once {
		return nil
	}
	return c.runCommands(ctx, s, os.Stdin, os.Stdout)
}

// introduction comes before the story. It names the status page only if that outlasts the story.
func (opt options) introduction(url string) string {
	text := fmt.Sprintf("The real monitor watches simulated mail servers, on a clock that runs %d times faster.\n"+
		"Nothing leaves this host.\n", speed)
	if opt.once {
		return text
	}
	return text + fmt.Sprintf("The status page is at %s\n"+
		"Its forms ask for a login: the name is %s, and the password is %s.\n", url, loginName, loginPassword)
}

// nextSteps comes after the story.
func (opt options) nextSteps(url string) string {
	if opt.once {
		return `
── What to do next
  To use the status page and cause faults yourself, run:   go run ./demo
  To see what your own domain would need, run:             ./mailquorum check YOUR-DOMAIN
  To monitor it with two mailboxes and a chat room, read:  "Start on one host" in README.md
`
	}
	return fmt.Sprintf(`
The monitor keeps running at %[1]s. Try these in another terminal:
  go run . status --url %[1]s
  go run . report support delivery/mimecast/1 --url %[1]s
Commands that change something need MAILQUORUM_TOKEN=%[2]s.

`, url, cluster.APIToken)
}

// makeTempDir makes a directory for the hosts' files. Unless TMPDIR is set it prefers Linux's file system in
// memory, because the story waits for the disk some 2,000 times.
func makeTempDir() (string, error) {
	const prefix = "mailquorum-demo-"
	if os.Getenv("TMPDIR") == "" {
		if dir, err := os.MkdirTemp("/dev/shm", prefix); err == nil {
			return dir, nil
		}
	}
	return os.MkdirTemp("", prefix)
}

// play plays the story in virtual time, until it or ctx ends.
func (c clock) play(ctx context.Context, s *story) error {
	ended := make(chan error, 1)
	var interrupt context.CancelFunc
	c.run(func() {
		var playing context.Context
		playing, interrupt = context.WithCancel(context.Background())
		go func() { ended <- s.play(playing) }()
	})

	defer context.AfterFunc(ctx, func() { c.run(interrupt) })()
	return <-ended
}

// runCommands runs the actions that the user types, until "q" or the end of ctx.
func (c clock) runCommands(ctx context.Context, s *story, in io.Reader, out io.Writer) error {
	for _, a := range cluster.Actions {
		fmt.Fprintf(out, "  %s  %s\n", a.Key, a.Label)
	}
	fmt.Fprintf(out, "  q  quit\nType a letter and press Enter, or use the buttons on the status page.\n\n")

	lines := make(chan string)
	go func() { // ends with the process: a read from a terminal cannot be interrupted
		sc := bufio.NewScanner(in)
		for sc.Scan() {
			lines <- strings.TrimSpace(sc.Text())
		}
		close(lines)
	}()

	for {
		select {
		case <-ctx.Done():
			return nil
		case line, ok := <-lines:
			if line == "q" {
				return nil
			}
			if !ok {
				lines = nil // no terminal: go on until interrupted
				continue
			}

			i := slices.IndexFunc(cluster.Actions, func(a cluster.Action) bool { return a.Key == line })
			if i < 0 {
				fmt.Fprintf(out, "no such letter: %q\n", line)
				continue
			}
			var err error
			c.run(func() { err = s.act(cluster.Actions[i]) })
			if err != nil {
				return err
			}
		}
	}
}

// act does what the user has asked for, and says so.
func (s *story) act(a cluster.Action) error {
	s.say("You: %s.", a.Label)
	return a.Do(s.w)
}

// servePage serves the status page of pageRegion, once that runs.
func (s *story) servePage(rw http.ResponseWriter, r *http.Request) {
	if h := s.pageHost.Load(); h != nil {
		if page := h.Parts().Handler; page != nil {
			withLogin(page).ServeHTTP(rw, r)
			return
		}
	}
	rw.Header().Set("Refresh", "2")
	http.Error(rw, "The regions are joining. This page will reload.", http.StatusServiceUnavailable)
}

// The login for the demo's forms.
const (
	loginName     = "demo"
	loginPassword = "demo"
)

// withLogin switches the forms on. Unlike a real login it protects only them, so that the pages and the commands can be
// tried without it. The API keeps asking for its token.
func withLogin(page http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		name, password, _ := r.BasicAuth()
		switch {
		case strings.HasPrefix(r.URL.Path, "/api/"):
			page.ServeHTTP(rw, r)
		case strings.HasPrefix(r.URL.Path, "/act/") && (name != loginName || password != loginPassword):
			rw.Header().Set("WWW-Authenticate", `Basic realm="mailquorum demo"`)
			http.Error(rw, "Log in as "+loginName+", with the password "+loginPassword+".", http.StatusUnauthorized)
		default:
			page.ServeHTTP(rw, web.WithUser(r, loginName))
		}
	})
}

// maxRequest is the most bytes that the demo reads of a request's body.
const maxRequest = 1 << 20

// bridge answers real requests with a handler that runs in virtual time. It reads and writes outside
// that time, so that a slow client cannot stop the clock.
func (c clock) bridge(h http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(rw, r.Body, maxRequest))
		if err != nil {
			http.Error(rw, err.Error(), http.StatusBadRequest)
			return
		}
		r = r.WithContext(context.Background()) // the server's own has channels of real time
		r.Body = io.NopCloser(bytes.NewReader(body))

		answer := &response{header: http.Header{}, status: http.StatusOK}
		c.run(func() { h.ServeHTTP(answer, r) })

		maps.Copy(rw.Header(), answer.header)
		rw.WriteHeader(answer.status)
		answer.WriteTo(rw)
	})
}

// response is an http.ResponseWriter that keeps all in memory.
type response struct {
	bytes.Buffer
	header http.Header
	status int
}

func (r *response) Header() http.Header    { return r.header }
func (r *response) WriteHeader(status int) { r.status = status }
