package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"database/sql"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/records/history"
	"mailquorum/daemon"
	"mailquorum/internal/sqlite"
	"mailquorum/setup"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, path, content string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
}

func emptyHost(dir string) setup.Host {
	return setup.Host{File: filepath.Join(dir, "mailquorum.yaml"), State: filepath.Join(dir, "state")}
}

// newHost returns a stopped host whose secret and only record are the word.
func newHost(t *testing.T, dir, word string) setup.Host {
	h := emptyHost(dir)
	put(t, h.File, "accounts: {inside: {ca_file: certs/ca.pem}} # "+word)
	put(t, h.ConfigPath("certs", "ca.pem"), "certificate")
	put(t, h.ConfigPath("secrets", "inside"), word)
	put(t, h.StatePath("bound/inside"), word)
	must(t, h.CreateKey(&setup.State{}))

	past := openHistory(t, h)
	must(t, past.PutRecord(history.Record{Key: "word", Rank: []byte{1}, Body: []byte(word)}), past.Close())
	return h
}

func openHistory(t *testing.T, h setup.Host) *history.History {
	past, err := history.Open(h.StatePath(daemon.HistoryFile), slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { past.Close() })
	return past
}

func backUp(t *testing.T, h setup.Host) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backup.tar.gz")
	_, err := Write(t.Context(), h, file)
	must(t, err)
	return file
}

func restore(t *testing.T, h setup.Host, file string) (kept []string) {
	t.Helper()
	_, kept, err := Restore(t.Context(), h, file)
	must(t, err)
	return kept
}

// readTree returns the mode and content of all that is below a directory, by path.
func readTree(t *testing.T, dir string) map[string]string {
	tree := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		info, _ := e.Info()
		content, _ := os.ReadFile(filepath.Join(dir, name))
		tree[name] = info.Mode().String() + string(content)
		return err
	}))
	return tree
}

func withoutDatabases(tree map[string]string) map[string]string {
	maps.DeleteFunc(tree, func(name, _ string) bool { return strings.Contains(name, ".db") })
	return tree
}

func TestARunningHostComesBackOnANewMachine(t *testing.T) {
	old := newHost(t, t.TempDir(), "first")
	past := openHistory(t, old)
	must(t, past.PutRecord(history.Record{Key: "word", Rank: []byte{2}, Body: []byte("only in the log")}))
	want := withoutDatabases(readTree(t, old.ConfigPath()))
	put(t, old.ConfigPath("holiday.jpg"), "not ours")

	file := backUp(t, old)
	if tree := readTree(t, filepath.Dir(file)); len(tree) != 2 || !strings.HasPrefix(tree["backup.tar.gz"], "-rw-------") {
		t.Errorf("want only the backup, readable by its owner: %q", slices.Collect(maps.Keys(tree)))
	}
	if _, _, err := Restore(t.Context(), old, file); !errors.Is(err, ErrRunning) {
		t.Errorf("restoring the running host: %v, want %v", err, ErrRunning)
	}

	h := emptyHost(t.TempDir())
	if kept := restore(t, h, file); kept != nil {
		t.Errorf("an empty machine has kept %q", kept)
	}
	got := withoutDatabases(readTree(t, h.ConfigPath()))
	got["certs"] = want["certs"] // the backup has only the file in it
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the restored files (-want +got):\n%s", diff)
	}
	if r, err := openHistory(t, h).ReadRecord("word"); string(r.Body) != "only in the log" {
		t.Errorf("the restored record = %q (error %v)", r.Body, err)
	}
}

func TestARestoreKeepsWhatItReplaces(t *testing.T) {
	file := backUp(t, newHost(t, t.TempDir(), "first"))
	h := newHost(t, t.TempDir(), "second")
	put(t, h.ConfigPath("holiday.jpg"), "not ours")
	put(t, h.ConfigPath("web.yml"), "a later login")
	put(t, h.StatePath(daemon.SpareFile), "a later past")
	state := readTree(t, h.State)

	kept := restore(t, h, file)
	if len(kept) != 2 {
		t.Fatalf("kept = %q, want two directories", kept)
	}
	if diff := cmp.Diff(state, readTree(t, kept[1])); diff != "" {
		t.Errorf("the kept state (-want +got):\n%s", diff)
	}

	tree, keep := readTree(t, h.ConfigPath()), filepath.Base(kept[0])
	for name, want := range map[string]string{
		"secrets/inside": "first", keep + "/secrets/inside": "second", "holiday.jpg": "not ours",
		"web.yml": "", keep + "/web.yml": "a later login", "state/" + daemon.SpareFile: "",
	} {
		if got := strings.TrimPrefix(tree[name], "-rw-------"); got != want {
			t.Errorf("%s = %q, want %q", name, got, want)
		}
	}

	for name := range readArchive(t, backUp(t, h)) {
		if strings.Contains(name, replacedPrefix) {
			t.Errorf("the next backup has %s", name)
		}
	}
	if again := restore(t, h, file); len(again) != 2 || slices.Equal(again, kept) {
		t.Errorf("a second restore keeps %q, and the first kept %q", again, kept)
	}
}

func TestARenewedRefreshTokenOutlastsARestore(t *testing.T) {
	h := newHost(t, t.TempDir(), "first")
	put(t, h.StatePath("oauth-same.json"), `{"from":"a","token":"used up"}`)
	put(t, h.StatePath("oauth-other.json"), `{"from":"a","token":"restored"}`)
	file := backUp(t, h)
	put(t, h.StatePath("oauth-same.json"), `{"from":"a","token":"new"}`)
	put(t, h.StatePath("oauth-other.json"), `{"from":"b","token":"of a secret that is replaced"}`)

	restore(t, h, file)
	tree := readTree(t, h.State)
	if !strings.HasSuffix(tree["oauth-same.json"], `"new"}`) || !strings.HasSuffix(tree["oauth-other.json"], `"restored"}`) {
		t.Errorf("the tokens are %s and %s", tree["oauth-same.json"], tree["oauth-other.json"])
	}
}

func readArchive(t *testing.T, file string) map[string]string {
	content, err := os.ReadFile(file)
	must(t, err)
	unzipped, err := gzip.NewReader(bytes.NewReader(content))
	must(t, err)

	files := map[string]string{}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		}
		must(t, err)
		if body, _ := io.ReadAll(archive); header.Typeflag == tar.TypeReg {
			files[header.Name] = string(body)
		}
	}
}

// pack returns an archive of some files. A content that begins with "->" makes a link.
func pack(t *testing.T, sets ...map[string]string) string {
	files := map[string]string{}
	for _, set := range sets {
		maps.Copy(files, set)
	}

	var out bytes.Buffer
	zipped := gzip.NewWriter(&out)
	archive := tar.NewWriter(zipped)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if target, isLink := strings.CutPrefix(files[name], "->"); isLink {
			must(t, archive.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}))
			continue
		}
		must(t, archive.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(files[name]))}))
		_, err := archive.Write([]byte(files[name]))
		must(t, err)
	}
	must(t, archive.Close(), zipped.Close())
	return out.String()
}

func TestABadFileChangesNothing(t *testing.T) {
	file := backUp(t, newHost(t, t.TempDir(), "first"))
	content, err := os.ReadFile(file)
	must(t, err)
	sound, files := string(content), readArchive(t, file)
	past := files["state/history.db"]

	dir := t.TempDir()
	h := newHost(t, filepath.Join(dir, "host"), "second")
	before := readTree(t, dir)

	type one = map[string]string
	for name, c := range map[string]struct {
		content string
		want    error
	}{
		"empty":                 {"", ErrForeign},
		"text":                  {"accounts: {inside: {}}\n", ErrForeign},
		"another archive":       {pack(t, one{"etc/passwd": "root"}), ErrForeign},
		"another program's":     {pack(t, one{"config/app.ini": "", "state/app.pid": "1"}), ErrForeign},
		"a name that leads out": {pack(t, files, one{"state/../../outside": "x"}), ErrForeign},
		"a link that leads out": {pack(t, files, one{"config/a": "->" + dir, "config/a/outside": "x"}), ErrDamaged},
		"a linked database":     {pack(t, files, one{"state/agent.db": "->" + file}), ErrForeign},
		"cut in the header":     {sound[:5], ErrDamaged},
		"cut in the middle":     {sound[:len(sound)/2], ErrDamaged},
		"without its last byte": {sound[:len(sound)-1], ErrDamaged},
		"a wrong checksum":      {sound[:len(sound)-8] + "abcd" + sound[len(sound)-4:], ErrDamaged},
		"a damaged key":         {pack(t, files, one{"state/node.key": "garbage"}), ErrDamaged},
		"a cut database":        {pack(t, files, one{"state/history.db": past[:len(past)/2]}), ErrDamaged},
		"a changed row":         {pack(t, files, one{"state/history.db": strings.Replace(past, "first", "worst", 1)}), ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			bad := filepath.Join(t.TempDir(), "bad")
			put(t, bad, c.content)
			if _, _, err := Restore(t.Context(), h, bad); !errors.Is(err, c.want) {
				t.Errorf("error = %v, want %v", err, c.want)
			}
			if diff := cmp.Diff(before, readTree(t, dir)); diff != "" {
				t.Errorf("the host has changed (-before +after):\n%.500s", diff)
			}
		})
	}

	_, err = Check(t.Context(), h, file)
	if err != nil || !maps.Equal(before, readTree(t, dir)) {
		t.Errorf("checking the sound file has failed, or changed the host: %v", err)
	}
}

func TestABackupOfANewerReleaseIsRefused(t *testing.T) {
	h := newHost(t, t.TempDir(), "first")
	past := openHistory(t, h)
	must(t, past.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(`UPDATE version SET value = 99, crc = ?`, sqlite.Sum(99))
		return err
	}))

	_, _, err := Restore(t.Context(), emptyHost(t.TempDir()), backUp(t, h))
	if err == nil || !strings.Contains(err.Error(), "Install that release") {
		t.Errorf("error = %v", err)
	}
}

func TestAFailedBackupReplacesNothing(t *testing.T) {
	h := newHost(t, t.TempDir(), "first")
	earlier := backUp(t, h)
	wantFailure := func(h setup.Host, file, says string) {
		t.Helper()
		before := withoutDatabases(readTree(t, filepath.Dir(file)))
		if _, err := Write(t.Context(), h, file); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("error = %v, want %q", err, says)
		}
		if !maps.Equal(before, withoutDatabases(readTree(t, filepath.Dir(file)))) {
			t.Errorf("the directory of %s has changed", file)
		}
	}

	wantFailure(h, h.File, "is not a backup")
	wantFailure(h, h.State, "is not a regular file")
	wantFailure(emptyHost(t.TempDir()), earlier, "has neither")
	put(t, h.StatePath(daemon.HistoryFile), strings.Repeat("damage", 1000))
	wantFailure(h, earlier, "is damaged")
}

func TestALinkedFileIsSavedWithItsContent(t *testing.T) {
	h := newHost(t, t.TempDir(), "first")
	elsewhere := filepath.Join(t.TempDir(), "monitor.yaml")
	must(t, os.Rename(h.File, elsewhere), os.Symlink(elsewhere, h.File), os.Symlink(elsewhere, h.StatePath("planted")))

	files := readArchive(t, backUp(t, h))
	if !strings.Contains(files["config/mailquorum.yaml"], "first") || files["state/planted"] != "" {
		t.Errorf("want the configuration, and nothing that the state links to: %q", slices.Sorted(maps.Keys(files)))
	}
}
