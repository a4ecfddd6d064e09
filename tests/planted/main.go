// Command planted proves that the tests can fail. It plants one serious bug at a time and runs
// the tests that should catch it. It uses go build -overlay, so the source files stay unchanged.
// It exits 1 if a bug was not caught.
//
//	go run ./tests/planted [WORD]   only the bugs whose name contains the word
//
// With -mutants it draws mechanical bugs at random instead, such as a flipped comparison or a dropped condition, and
// prints how many of them each package's own tests catch. Some of those change no result, so a miss is not an error.
//
//	go run ./tests/planted -mutants 50 [-seed 1] ./FOLDER...
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

func main() {
	mutants := flag.Int("mutants", 0, "draw this many random bugs in each of the packages")
	seed := flag.Uint64("seed", 1, "the seed of that draw")
	flag.Parse()
	if *mutants == 0 {
		plantBugs(flag.Arg(0))
		return
	}

	for _, dir := range flag.Args() {
		if err := measure(dir, *mutants, *seed); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
}

// plantBugs tries each listed bug whose name contains the word, and exits with 1 unless all are caught.
func plantBugs(word string) {
	tried, missed := 0, 0
	for _, b := range bugs {
		if !strings.Contains(b.name, word) {
			continue
		}
		tried++
		began := time.Now()
		by, err := b.findFailingTest()
		if err != nil {
			missed++
			fmt.Printf("NOT CAUGHT  %s: %v\n", b.name, err)
			continue
		}
		fmt.Printf("caught      %s (%.0f s)\n            by %s\n", b.name, time.Since(began).Seconds(), by)
	}
	if fmt.Printf("%d of %d bugs caught\n", tried-missed, tried); missed > 0 || tried == 0 {
		os.Exit(1)
	}
}

// patchedSource returns the file with the bug in it.
func (b bug) patchedSource() ([]byte, error) {
	text, err := os.ReadFile(b.file)
	if err != nil {
		return nil, err
	}
	if n := bytes.Count(text, []byte(b.old)); n != 1 {
		return nil, fmt.Errorf("%s has this %d times, not once: update bugs.go: %s", b.file, n, b.old)
	}
	return bytes.Replace(text, []byte(b.old), []byte(b.new), 1), nil
}

// findFailingTest runs the tests with the bug in place and returns the first that fails, with its messages.
// It returns an error if none fails.
func (b bug) findFailingTest() (by string, err error) {
	text, err := b.patchedSource()
	if err != nil {
		return "", err
	}
	args := append([]string{"-timeout", "15m", "-run", b.run}, strings.Fields(b.packages)...)
	out, err := testWithSource(b.file, text, args...)
	if err == nil {
		return "", fmt.Errorf("go test -run '%s' %s passed", b.run, b.packages)
	}
	if _, failure, ok := strings.Cut("\n"+string(out), "\n--- FAIL: "); ok {
		return shorten(failure), nil
	}
	return "", fmt.Errorf("no test failed, but go test did: %w: %s", err, bytes.TrimSpace(out))
}

// testWithSource runs go test with these arguments as if the named file had that text, and returns its output.
func testWithSource(name string, text []byte, args ...string) ([]byte, error) {
	dir, err := os.MkdirTemp("", "planted")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	planted, overlay := filepath.Join(dir, "planted.go"), filepath.Join(dir, "overlay.json")
	list, err := json.Marshal(map[string]map[string]string{"Replace": {file: planted}})
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(planted, text, 0o600); err != nil {
		return nil, err
	}
	if err := os.WriteFile(overlay, list, 0o600); err != nil {
		return nil, err
	}

	cmd := exec.Command("go", append([]string{"test", "-overlay", overlay, "-vet=off", "-failfast"}, args...)...)
	cmd.Env = append(os.Environ(), "RAPID_NOFAILFILE=true")
	return cmd.CombinedOutput()
}

// shorten returns the start of a test's output, indented.
func shorten(output string) string {
	const maxLines = 24 // a test of whole clusters logs its progress first
	output, _, _ = strings.Cut(output, "\nFAIL")
	lines := strings.Split(output, "\n")
	return strings.Join(lines[:min(len(lines), maxLines)], "\n            ")
}
