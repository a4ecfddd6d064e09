//go:build integration && linux

package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// capped runs a program with at most 256 MiB of data and 5 seconds of CPU, by the kernel's limits.
var capped = []string{"prlimit", "--data=268435456", "--cpu=5"}

func TestTooLargeAFileIsRefusedWithinTheCaps(t *testing.T) {
	t.Parallel()
	dir := room(t)
	program := build(t, dir)

	var keys strings.Builder
	for i := range 165_000 {
		fmt.Fprintf(&keys, "%c%c%c: ,", 'a'+i%26, 'a'+i/26%26, 'a'+i/676%26)
		if i%500 == 0 {
			keys.WriteByte('\n')
		}
	}
	putFile(t, filepath.Join(dir, "keys"), "{"+keys.String()+"}")
	putFile(t, filepath.Join(dir, "dashes"), strings.Repeat(strings.Repeat("- ", 2000)+"x\n", 260))
	putFile(t, filepath.Join(dir, "huge"), "")
	if err := os.Truncate(filepath.Join(dir, "huge"), 2<<30); err != nil { // it is sparse, and takes no room
		t.Fatal(err)
	}

	for command, cause := range map[string]string{
		"config check dashes":                "nested too deeply",
		"config check keys":                  "at most 30000 fields and entries",
		"config check huge":                  "larger than 1 MiB",
		"domain remove a.test --config huge": "larger than 1 MiB",
		"domain add --from huge":             "larger than 1 MiB",
		"join huge":                          "larger than 8 MiB",
	} {
		cmd := exec.Command(capped[0], append(append(capped[1:], program), strings.Fields(command)...)...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GOGC=", "STATE_DIRECTORY="+filepath.Join(dir, "state"))
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), cause) {
			t.Errorf("%s: got %v and %.300s, want %q", command, err, out, cause)
		}
	}
}

func TestLargeBodiesAreRefusedWithinTheCaps(t *testing.T) {
	t.Parallel()
	d, address := startCapped(t)

	const head = "--x\r\nContent-Disposition: form-data; name=\"f\"; filename=\"f\"\r\n\r\n"
	body := head + strings.Repeat("x", 33<<20) + "\r\n--x--\r\n"
	for framing, content := range map[string]string{
		fmt.Sprint("Content-Length: ", len(body)): body,
		"Transfer-Encoding: chunked":              fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body),
	} {
		var clients sync.WaitGroup
		for range 10 {
			conn := sendPart(t, address, "GET /?domain=example.test HTTP/1.1\r\nHost: 127.0.0.1\r\n"+
				"Content-Type: multipart/form-data; boundary=x\r\n"+framing+"\r\n\r\n")
			clients.Go(func() {
				if _, err := io.Copy(conn, strings.NewReader(content)); err == nil {
					t.Errorf("with %q, the whole body was read", framing)
				}
			})
		}
		clients.Wait()
	}

	if err := askHealth(t, address, time.Minute); err != nil {
		t.Errorf("%v\n%s", err, d.tail(20))
	}
}

// If each 256 of the slow clients got their whole grace of five seconds, the answer would take about a minute.
func TestSlowClientsLeaveTheHealthCheckWithinTheCaps(t *testing.T) {
	t.Parallel()
	for name, part := range map[string]string{
		"half a head": "GET / HTTP/1.1\r\n",
		"no body":     "GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 9\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			d, address := startCapped(t)
			for range 3000 {
				sendPart(t, address, part)
			}

			began := time.Now()
			if err := askHealth(t, address, 20*time.Second); err != nil {
				t.Errorf("%v\n%s", err, d.tail(20))
			}
			t.Log("the answer took", time.Since(began))
		})
	}
}

// startCapped starts a monitor whose mail servers are closed ports, and returns the address of its status page.
func startCapped(t *testing.T) (*daemon, string) {
	dir, base := room(t), freePorts(t)
	address := fmt.Sprintf("127.0.0.1:%d", base+httpPort)
	file := filepath.Join(dir, "mailquorum.yaml")
	putFile(t, file, fmt.Sprintf(`accounts:
  inside: {username: canary@example.test, smtp: "127.0.0.1:%d", imap: "127.0.0.1:%d"}
domains:
  example.test: {account: inside}
http: {listen: %q}
`, base+587, base+993, address))

	d := &daemon{
		name: "the capped monitor", log: filepath.Join(dir, "log"),
		path: capped[0], args: append(capped[1:], build(t, dir), "run", "--config", file),
		env: []string{"GOGC=", "MAILQUORUM_SECRET_INSIDE=password", "STATE_DIRECTORY=" + filepath.Join(dir, "state")},
	}
	if err := d.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.kill)

	for askHealth(t, address, time.Minute) != nil {
		if !d.running() {
			t.Fatal(d.tail(20))
		}
		time.Sleep(100 * time.Millisecond)
	}
	return d, address
}

// sendPart sends the beginning of a request. The connection stays open until the test ends.
func sendPart(t *testing.T, address, part string) net.Conn {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	io.WriteString(conn, part) // the server may have dropped it already
	return conn
}

// askHealth asks on a new connection.
func askHealth(t *testing.T, address string, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/-/healthy", nil)
	r.Close = true

	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("/-/healthy answers %s", answer.Status)
	}
	return nil
}
