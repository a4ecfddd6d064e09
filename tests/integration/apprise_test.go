//go:build integration && linux

package integration

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mailquorum/cmd"
)

// appriseServer is a server for Apprise's json://, which appends each request's body to a file.
const appriseServer = `import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/root/received", "ab") as f: f.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(200); self.end_headers()
http.server.HTTPServer(("127.0.0.1", 8099), Handler).serve_forever()
`

// The recipe is taken from the manual. The service sends a domain's test alert, so Apprise runs under the unit's
// restrictions.
func TestTheRecipeForApprise(t *testing.T) {
	t.Parallel()
	deb := buildPackage(t, cmd.Version(), "deb")
	debs := t.TempDir()
	mustRun(t, exec.Command("bash", "host.sh", "fetch", debs, "apprise"))

	h := startLab(t, "tenant").bootHost(regions[0])
	h.await("has booted", "systemctl is-active multi-user.target")
	files, _ := filepath.Glob(debs + "/*.deb")
	for _, path := range append(files, deb) {
		h.upload(filepath.Base(path), getFile(t, path))
	}
	h.upload("password", "secret-agent1\n")
	h.upload("recorder.py", appriseServer)
	h.run("dpkg -i ./*.deb; systemd-run python3 /root/recorder.py")
	h.run("mailquorum init --gateway none --smtp mail.tenant.test --user agent1@customer.test --password file:password")

	_, recipe, _ := strings.Cut(getFile(t, "../../docs/works-with.md"), "```sh\n")
	recipe, _, _ = strings.Cut(recipe, "```")
	h.upload("phones.conf", "json://127.0.0.1:8099/planted\n")
	h.run(strings.Replace(recipe, "apt install apprise", "", 1))
	h.run("echo 'destinations: {phones: {type: command}}' >>" + systemFile + "; systemctl enable --now mailquorum")
	h.await("is ready", "mailquorum status")

	h.show("mailquorum alert test customer.test --for 1s")
	received := h.run("cat received")
	if lines := strings.Split(strings.TrimSpace(received), "\n"); len(lines) != 2 || strings.Count(received, "TEST") != 2 {
		t.Errorf("want the test alert and its end:\n%s", received)
	}
	t.Log(received)

	h.run("sed -i s/8099/8098/ /etc/mailquorum/commands/phones.conf")
	out, err := h.try("", "mailquorum alert test phones")
	if err == nil || !strings.Contains(out, "NOT accepted") || strings.Contains(out, "planted") {
		t.Errorf("with the server away: %v, want a failure that does not show the URL", err)
	}
}
