package cmd

import (
	"context"
	"encoding/json"
	"flag"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/testnet"
)

var update = flag.Bool("update", false, "write what is said now over the files that the tests compare with")

// The first use of signals starts goroutines that never end, so it must be outside virtual time.
func init() {
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	signal.Stop(hup)
}

func TestMain(m *testing.M) {
	net.DefaultResolver.PreferGo = true // init looks up a domain's MX, which must not leave this host
	net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	testnet.ReadyDNS()
	if filepath.Base(os.Args[0]) != "mailquorum" {
		os.Setenv("TZ", "UTC") // init writes the host's zone into the file; scripts have their own environment
	}

	testscript.Main(m, map[string]func(){
		"mailquorum": func() { os.Exit(Main(os.Args[1:])) },
	})
}

// TestScript plays the command lines of testdata/script. In them $UP, $DOWN, $BROKEN
// and $AHEAD are the addresses of coordinators that answer with the files of
// testdata, and $GONE is one where nothing listens.
func TestScript(t *testing.T) {
	serve := func(dir string) string {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /api/v1/{path...}", func(w http.ResponseWriter, r *http.Request) {
			http.ServeFile(w, r, "testdata/"+dir+"/"+strings.ReplaceAll(r.PathValue("path"), "/", "_")+".json")
		})
		mux.HandleFunc("GET /api/v1/canaries/delivery/mimecast/{n}", func(w http.ResponseWriter, r *http.Request) {
			w.Write([]byte("sent,queue_id\n"))
			if r.PathValue("n") == "9" {
				w.(http.Flusher).Flush()
				panic(http.ErrAbortHandler) // the coordinator's history failed
			}
		})
		mux.HandleFunc("POST /api/v1/remarks", func(w http.ResponseWriter, r *http.Request) {
			var remark json.RawMessage
			json.NewDecoder(r.Body).Decode(&remark)
			if strings.Contains(string(remark), "delivery/acme/9") {
				w.WriteHeader(http.StatusNotFound)
				json.NewEncoder(w).Encode(map[string]string{"error": api.ErrNoIncident.Error()})
				return
			}
			if strings.Contains(string(remark), "the disk is full") {
				w.WriteHeader(http.StatusAccepted)
			}
			w.Write(remark)
		})
		s := httptest.NewServer(mux)
		t.Cleanup(s.Close)
		return s.URL
	}
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	urls := map[string]string{"UP": serve("up"), "DOWN": serve("down"), "BROKEN": serve("broken"), "AHEAD": serve("ahead"), "GONE": gone.URL}
	testscript.Run(t, testscript.Params{
		Dir:                "testdata/script",
		RequireUniqueNames: true,
		Setup: func(env *testscript.Env) error {
			for name, url := range urls {
				env.Setenv(name, url)
			}
			env.Setenv("MAILQUORUM_CONFIG", "mailquorum.yaml") // the package may be installed here
			return nil
		},
		Cmds:          map[string]func(*testscript.TestScript, bool, []string){"exitcode": exitCode},
		UpdateScripts: *update,
	})
}

// exitCode runs a command and wants it to end with a code: exitcode 3 mailquorum ...
func exitCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exitcode CODE COMMAND...")
	}
	err := ts.Exec(args[1], args[2:]...)
	got := "0"
	if err != nil {
		got = strings.TrimPrefix(err.Error(), "exit status ")
	}
	if got != args[0] {
		ts.Fatalf("exit code %s, want %s", got, args[0])
	}
}

// each calls f for each command that is shown, the root first.
func each(c *cobra.Command, f func(*cobra.Command)) {
	f(c)
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			each(sub, f)
		}
	}
}

// TestEveryCommandExplainsItself: each command's help describes it.
func TestEveryCommandExplainsItself(t *testing.T) {
	each(New(), func(c *cobra.Command) {
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: %q is no short description", c.CommandPath(), c.Short)
		}
		if c.RunE == nil {
			t.Errorf("%s: nothing runs", c.CommandPath())
		}
	})
}
