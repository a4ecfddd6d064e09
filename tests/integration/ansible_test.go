//go:build integration && linux

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"mailquorum/cmd"
	"mailquorum/internal/decision/vote"
)

// TestAnsible runs the shipped playbook on three empty hosts. The first run gives a quorum, the
// second changes nothing, and a third brings an edit to all hosts.
func TestAnsible(t *testing.T) {
	t.Parallel()
	deb := buildPackage(t, cmd.Version(), "deb")
	c := newCluster(startLab(t, "tenant"), smallFile, nil)
	hosts := c.bootHosts()

	// This ssh takes a host's directory as its address. Ansible passes the command last.
	script, _ := filepath.Abs("host.sh") // fails only without a working directory
	putFile(t, c.path("ssh"), fmt.Sprintf("#!/bin/bash\nexec %q run \"${@: -2:1}\" sh -c \"${@: -1}\"\n", script))
	mustRun(t, exec.Command("chmod", "+x", c.path("ssh")))
	inventory := "[mailquorum]\n"
	for _, h := range hosts {
		inventory += fmt.Sprintf("%s ansible_host=%s ansible_user=root\n", h.name, h.dir)
	}
	putFile(t, c.path("inventory"), inventory)
	putFile(t, c.path("playbook.yml"), getFile(t, "../../deploy/ansible/mailquorum.yml"))

	play := func() (output string) {
		cmd := exec.Command("ansible-playbook", "-i", "inventory", "-e", "mailquorum_deb="+deb, "playbook.yml")
		cmd.Dir = c.dir
		cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_HOME="+c.path("ansible"), "ANSIBLE_PIPELINING=true",
			"ANSIBLE_SSH_EXECUTABLE="+c.path("ssh"), "ANSIBLE_SSH_TRANSFER_METHOD=piped", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3")
		out := mustRun(t, cmd)
		t.Log(out)

		if n := len(regexp.MustCompile(`ok=[1-9]\d* +changed=\d+ +unreachable=0 +failed=0`).FindAllString(out, -1)); n != len(hosts) {
			t.Fatalf("the playbook has run on %d hosts", n)
		}
		return out
	}
	awaitQuorum := func() (version uint64) {
		for _, h := range hosts {
			version = c.awaitStatus(h.name, "sees a quorum", allVote(len(hosts), vote.Up)).ConfigVersion
		}
		return version
	}

	if changed := countChangedHosts(play()); changed != len(hosts) {
		t.Errorf("the first run changed %d hosts, want all", changed)
	}
	version := awaitQuorum()
	hosts[0].wantUnreadable("mailquorum", "/etc/mailquorum/signing.key")
	for _, h := range hosts {
		h.run(`test -z "$(find /etc /root /var -name '*.join')"`)
	}

	if changed := countChangedHosts(play()); changed != 0 || awaitQuorum() != version {
		t.Errorf("the second run changed %d hosts, or the version", changed)
	}

	// Each host reloads as soon as the edit is signed. Ansible takes a service that is reloading for a stopped one, and
	// reports a change, although its "systemctl start" does nothing.
	c.writeFile(smallFile + "log: {format: text}\n")
	out := regexp.MustCompile(`TASK \[Start the service\](.+\n)+`).ReplaceAllString(play(), "")
	if changed := countChangedHosts(out); changed != 1 || awaitQuorum() != version+1 {
		t.Errorf("an edit changed %d hosts, want the first one and the next version", changed)
	}
	c.wantNoAlert()
}

// countChangedHosts returns on how many hosts a task has reported a change, in the output of ansible-playbook.
func countChangedHosts(output string) int {
	changed := map[string]bool{}
	for _, match := range regexp.MustCompile(`(?m)^changed: \[([\w-]+)`).FindAllStringSubmatch(output, -1) {
		changed[match[1]] = true
	}
	return len(changed)
}
