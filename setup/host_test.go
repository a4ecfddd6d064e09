package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/text/encoding/unicode"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
)

func TestAnotherUsersFileIsSkippedWithAReason(t *testing.T) {
	if _, err := os.Stat(SystemDir); err == nil {
		t.Skip("this machine has a configuration of its own")
	}
	t.Setenv("MAILQUORUM_CONFIG", "")
	t.Chdir(t.TempDir())
	writeFile(t, config.FileName, "")
	if os.Geteuid() != 0 || os.Chown(config.FileName, 65534, 65534) != nil {
		t.Skip("only root can give a file to another user")
	}

	_, err := LocalHost{Host: NewHost(DefaultFile())}.ReadOwnDraft()
	if err == nil || !strings.Contains(err.Error(), "belongs to another user: name it with --config") {
		t.Errorf("got %v, want the reason and the flag", err)
	}
}

// The daemon owns the state directory, and root's commands read and write there.
func TestNoLinkLeadsOutOfTheState(t *testing.T) {
	signingKey := string(roster.GenerateKey().Encode())
	h := newHost(t)
	writeFile(t, h.ConfigPath(SigningKeyFile), signingKey)
	must(0, os.Mkdir(h.State, 0o700))
	for _, name := range []string{tokenFile, NodeKeyFile, reloadFile} {
		must(0, os.Symlink("../"+SigningKeyFile, h.StatePath(name)))
	}

	if !h.Token().Empty() {
		t.Error("the signing key would be sent as the token")
	}
	if s, err := h.ReadState(); err == nil || !s.Key.IsZero() {
		t.Errorf("the signing key is taken for the node's: %v", err)
	}
	if err := h.RequestReload(); err != nil || string(must(os.ReadFile(h.ConfigPath(SigningKeyFile)))) != signingKey {
		t.Errorf("the signing key is overwritten: %v", err)
	}

	must(0, os.Symlink("..", h.StatePath(boundDir)))
	if err := h.stateDir().write(bindingFile("planted"), nil); err == nil {
		t.Error("a file is written through a link to a directory")
	}
}

func TestAPipeInTheStateDoesNotBlock(t *testing.T) {
	h := newHost(t)
	must(0, os.Mkdir(h.State, 0o700))
	must(0, unix.Mkfifo(h.StatePath(NodeKeyFile), 0o600))
	defer must(os.OpenFile(h.StatePath(NodeKeyFile), os.O_RDWR, 0)).Close() // a writer that says nothing

	if _, err := h.ReadState(); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Error(err)
	}
}

func TestAnInvitationAsPeopleSaveIt(t *testing.T) {
	key, members := roster.GenerateKey(), Membership{}
	members.invite(key, "us", time.Now(), time.Hour)
	members.invite(key, "sa", time.Now(), time.Hour)
	clean := string(newInvitation(must(Plan(nil, readDraft(t, clusterFile, clusterSecrets), members, key)), key, "us").Encode())
	windows := strings.ReplaceAll(clean, "\n", "\r\n")

	for _, c := range []struct{ name, content, want string }{
		{"Notepad", "\ufeff" + windows, clean},
		{"PowerShell", must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(windows)), clean},
		{"one line", strings.ReplaceAll(clean, "\n", " "), clean},
		{"cut short", clean[:len(clean)/2], "incomplete, or has been edited"},
		{"pasted from a chat", "```\n" + clean + "```\n", "incomplete, or has been edited"},
		{"another file", clusterFile, "not an invitation"},
	} {
		path := filepath.Join(t.TempDir(), "us.join")
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}

		inv, err := ReadInvitationFile(path)
		if err == nil && string(inv.Encode()) != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %.80q", c.name, err, c.want)
		}
	}
}

func TestJoinRefusals(t *testing.T) {
	d := readDraft(t, clusterFile, clusterSecrets)
	now := time.Now()
	newMonitor := func() (us, sa *Invitation) {
		key := roster.GenerateKey()
		members := Membership{}
		members.invite(key, "us", now, time.Hour)
		members.invite(key, "sa", now, time.Hour)
		b := must(Plan(nil, d, members, key))
		return newInvitation(b, key, "us"), newInvitation(b, key, "sa")
	}
	us, sa := newMonitor()
	foreign, _ := newMonitor()

	h := newHost(t)
	for _, step := range []struct {
		inv   *Invitation
		after time.Duration
		isNew bool
		want  string
	}{
		{inv: us, after: 2 * time.Hour, want: "expired"},
		{inv: &Invitation{Region: "us", Bundle: us.Bundle}, want: "another host is the region us"},
		{inv: us, isNew: true},
		{inv: us, after: 2 * time.Hour},
		{inv: sa, want: "this host is the region us"},
		{inv: foreign, want: "another monitor"},
	} {
		_, isNew, err := h.Join(now.Add(step.after), step.inv)
		if isNew != step.isNew || (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("want new %v and %q: got %v and %v", step.isNew, step.want, isNew, err)
		}
	}
}

// A coordinator relays the claims to the signer, who seals the secrets to them.
func TestNoNodeCanForgeAClaim(t *testing.T) {
	signingKey := roster.GenerateKey()
	coordinator := roster.GenerateKey()
	members := Membership{"hub": {Key: coordinator.Public()}}
	members.invite(signingKey, "us", time.Now(), time.Hour)
	members.invite(signingKey, "sa", time.Now(), time.Hour)
	r := must(Plan(nil, readDraft(t, clusterFile, clusterSecrets), members, signingKey)).Roster
	invited := func(region string) roster.PrivateKey {
		return invitationKey(signingKey, region, members[region].Expires)
	}

	for name, c := range map[string]struct {
		key    roster.PrivateKey
		hash   [8]byte
		counts bool
	}{
		"its invitation":       {invited("us"), r.Hash(), true},
		"a coordinator":        {coordinator, r.Hash(), false},
		"another invitation":   {invited("sa"), r.Hash(), false},
		"under another roster": {invited("us"), [8]byte{1}, false},
	} {
		report := wire.NodeState{Roster: c.hash, Boot: 1, Seq: 1, Claim: roster.GenerateKey().Public()}
		a := answer{Reports: [][]byte{report.Seal(r.Cluster, "us", c.key)}}
		if s := a.regionStates(time.Now(), r)[r.NodeIndex("us")]; (s.claim != nil) != c.counts {
			t.Errorf("%s: the claim is %v", name, s.claim)
		}
	}
}
