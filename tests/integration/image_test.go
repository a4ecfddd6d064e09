//go:build integration && linux

package integration

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"mailquorum/cmd"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/vote"
)

const composeFile = "../../deploy/compose.yaml"

// imageFile needs the image's authorities for the provider, and its time zones.
const imageFile = `accounts:
  inside: {daily_limit: 0, username: agent1@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test}
domains:
  customer.test: {account: inside}
zone: Europe/London
` + onePager + quickTiming

// TestImage follows the commands at the top of deploy/compose.yaml without a container engine: for one
// host, and for three regions. umoci verifies and unpacks the image. Each container is that root,
// read-only, with the service's volumes.
func TestImage(t *testing.T) {
	t.Parallel()
	image := buildPackage(t, cmd.Version(), "oci.tar")
	alone, quorum, _ := strings.Cut(getFile(t, composeFile), "#   regions:\n")
	regions := "regions:\n" + strings.ReplaceAll(regexp.MustCompile(`^(#     .*\n)+`).FindString(quorum), "#", "")

	for _, part := range []struct {
		name, comment, file string
		votes               int
	}{{"alone", alone, imageFile, 1}, {"quorum", quorum, imageFile + regions, 3}} {
		t.Run(part.name, func(t *testing.T) {
			c := unpackImage(newCluster(startLab(t, "tenant"), part.file, nil), image)
			c.follow(part.comment)
			c.awaitStatus("eu-west", "sees all vote up", allVote(part.votes, vote.Up))
			c.wantNoAlert()
		})
	}
}

// composition is the compose file with its unpacked image, on the host mon1.
type composition struct {
	*cluster
	Services map[string]struct {
		Image   string
		Command []string
		Volumes []string
	}
	Process struct { // from the runtime configuration that umoci derives
		User      struct{ UID, GID int }
		Args, Env []string
		Cwd       string
	}
}

func unpackImage(cl *cluster, image string) *composition {
	cl.Helper()
	c := &composition{}
	t := cl.T
	mustRun(t, exec.Command("tar", "-C", cl.dir, "--one-top-level=layout", "-xf", image))
	mustRun(t, exec.Command("umoci", "unpack", "--image", cl.path("layout:"+cmd.Version()), cl.path("bundle")))
	if err := yaml.Unmarshal([]byte(getFile(t, composeFile)), c); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(getFile(t, cl.path("bundle/config.json"))), c); err != nil || c.Process.User.UID == 0 {
		t.Fatalf("want a process that is not root's: %+v, %v", c.Process, err)
	}
	c.cluster = cl

	// The lab's authorities join those of the image, so the program must find that file.
	roots := c.path("bundle/rootfs/etc/ssl/certs/ca-certificates.crt")
	shipped := getFile(t, roots)
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(shipped)) || strings.Count(shipped, "BEGIN CERTIFICATE") < 50 {
		t.Fatalf("the image lacks the public authorities:\n%s", shipped)
	}
	putFile(t, roots, shipped+getFile(t, c.lab.path("ca.pem")))
	putFile(t, c.path("bundle/rootfs/etc/resolv.conf"), getFile(t, c.lab.path("resolv.conf")))

	mustRun(t, exec.Command("mkdir", c.path("config")))
	mustRun(t, exec.Command("mv", c.path(config.FileName), c.path(config.SecretsDir), c.path("config")))
	c.createVolumes()
	return c
}

func (c *composition) createVolumes() {
	c.Helper()
	for name, s := range c.Services {
		if !strings.Contains(getFile(c.T, c.path("layout/index.json")), `"`+s.Image+`"`) {
			c.Fatalf("%s uses the image %q, which is not the one that was built", name, s.Image)
		}

		for _, v := range s.Volumes {
			from, to, mode := c.resolveVolume(v)
			if !strings.HasPrefix(v, ".") {
				mustRun(c, exec.Command("cp", "-aT", to, from)) // as an engine fills a new volume
			} else if mode != "ro" {
				c.Errorf("%s can write to %s", name, v)
			}
		}
	}
}

// resolveVolume returns the two ends of a mount, and "ro" or "rw".
func (c *composition) resolveVolume(volume string) (from, to, mode string) {
	parts := strings.Split(volume+":rw", ":")
	return c.path(parts[0]), c.path("bundle/rootfs", parts[1]), parts[2]
}

// follow runs the commands in a comment of the compose file.
func (c *composition) follow(comment string) {
	c.Helper()
	chown := regexp.MustCompile(`(?m)^# +sudo (chown .*)`).FindStringSubmatch(getFile(c.T, composeFile))
	mustRun(c, exec.Command("env", "-C", c.dir, "sh", "-c", chown[1]))

	for _, m := range regexp.MustCompile(`(?m)^# +docker compose (run --rm|up -d) (.*)`).FindAllStringSubmatch(comment, -1) {
		c.Log(m[0])
		words := strings.Fields(m[2])
		if m[1] == "run --rm" {
			c.Log(mustRun(c, c.container(words[0], words[1:])))
			continue
		}
		for _, service := range words {
			c.startDaemon(service, c.container(service, c.Services[service].Command))
		}
	}
}

// container returns the command that runs a container of a service. Without args, it runs the image's.
func (c *composition) container(service string, args []string) *exec.Cmd {
	root := c.path("bundle/rootfs")
	p := c.Process
	if len(args) == 0 {
		args = p.Args[1:]
	}

	script := fmt.Sprintf("mount --bind -o ro %[1]q %[1]q\n", root)
	for _, v := range c.Services[service].Volumes {
		from, to, mode := c.resolveVolume(v)
		script += fmt.Sprintf("mount --bind -o %s %q %q\n", mode, from, to)
	}
	// The shell stays as process 1: a process that changes its user no longer dies with its parent.
	script += fmt.Sprintf(`env -i %s unshare --root %q --wd %q --setuid %d --setgid %d "$0" "$@"; exit`,
		strings.Join(p.Env, " "), root, p.Cwd, p.User.UID, p.User.GID)
	return c.command("mon1", append([]string{"unshare", "--mount", "--pid", "--kill-child", "bash", "-ec", script, p.Args[0]}, args...)...)
}
