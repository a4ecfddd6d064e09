// Package backup saves a host's two directories in one file, and brings them back.
//
// A backup is a tar file, compressed by gzip, with the directories config and state. That is also what the runbook's
// script made up to release 0.9.2, so either can be restored, by Restore or by hand.
package backup

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"

	"mailquorum/daemon"
	"mailquorum/internal/config"
	"mailquorum/internal/sqlite"
	"mailquorum/setup"
)

// The two directories of a backup.
const (
	configDir = "config"
	stateDir  = "state"
)

// These begin the names of directories that are in no backup.
const (
	partialPrefix  = ".mailquorum-partial-" // the work of a Write or Restore
	replacedPrefix = "replaced-"            // what a Restore has replaced
)

// settings are the entries of a configuration directory that mailquorum reads by name, beside the file.
var settings = []string{
	config.SecretsDir, setup.HostSecretsDir, setup.CommandsDir,
	setup.LoginFile, setup.StyleFile, setup.SigningKeyFile, setup.AppliedFile,
}

// databases are copied in this order. Each takes its news from the next, so a restored one misses nothing for good.
var databases = []string{daemon.SpareFile, daemon.HistoryFile, daemon.StoreFile, daemon.JournalFile}

// Content describes a backup.
type Content struct {
	Made             time.Time
	HasConfiguration bool // a host that has only joined has no file
	HasKey           bool // a machine that only runs apply is no host
	HasHistory       bool
}

func (c *Content) add(name string) {
	c.HasConfiguration = c.HasConfiguration || name == path.Join(configDir, config.FileName)
	c.HasKey = c.HasKey || name == path.Join(stateDir, setup.NodeKeyFile)
	c.HasHistory = c.HasHistory || name == path.Join(stateDir, daemon.HistoryFile)
}

// Write saves a host, which may be running, in a file that only this user can read. It replaces an earlier backup once
// the new one is whole and on disk. After an error, nothing has changed. Beside the file, it needs room for a copy of the
// history.
func Write(ctx context.Context, h setup.Host, file string) (Content, error) {
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target
	}
	if err := checkReplaceable(file); err != nil {
		return Content{}, err
	}

	work, err := makeWorkDir(filepath.Dir(file))
	if err != nil {
		return Content{}, err
	}
	defer os.RemoveAll(work)

	w := writer{ctx: ctx, host: h, work: work, content: Content{Made: time.Now()}}
	w.earlier, _ = os.Stat(file)
	w.state, _ = os.Stat(h.State)
	partial := filepath.Join(work, "backup")
	if err := w.writeArchive(partial); err != nil {
		return Content{}, err
	}
	if !w.content.HasConfiguration && !w.content.HasKey {
		return Content{}, fmt.Errorf("this machine has neither %s nor a host's key in %s. Name the file with --config",
			h.File, h.State)
	}

	if err := os.Rename(partial, file); err != nil {
		return Content{}, err
	}
	return w.content, syncDir(filepath.Dir(file))
}

// checkReplaceable keeps a slip of the hand from replacing something other than a backup.
func checkReplaceable(file string) error {
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file. Name a file, such as mailquorum.tar.gz", file)
	case info.Size() == 0:
		return nil
	}

	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()

	unzipped, err := gzip.NewReader(f)
	if err == nil {
		first, err := tar.NewReader(unzipped).Next()
		if err != nil || splitName(first.Name) != nil { // an earlier backup may have been cut
			return nil
		}
	}
	return fmt.Errorf("%s exists, and is not a backup. Name another file, or remove that one", file)
}

// makeWorkDir creates a directory that only this user can enter. It removes those that a killed process has left.
func makeWorkDir(parent string) (string, error) {
	entries, err := os.ReadDir(parent)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("the directory %s does not exist", parent)
	}
	for _, e := range entries {
		info, err := e.Info()
		if err == nil && strings.HasPrefix(e.Name(), partialPrefix) && time.Since(info.ModTime()) > 12*time.Hour {
			_ = os.RemoveAll(filepath.Join(parent, e.Name())) // it may be another user's
		}
	}
	return os.MkdirTemp(parent, partialPrefix)
}

func syncDir(name string) error {
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// writer is one call of Write.
type writer struct {
	ctx            context.Context
	host           setup.Host
	work           string
	earlier, state fs.FileInfo // the file that is replaced, and the state directory; each may be nil

	archive *tar.Writer
	content Content
}

func (w *writer) writeArchive(name string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()

	buffered := bufio.NewWriterSize(f, 1<<20)
	zipped, _ := gzip.NewWriterLevel(buffered, gzip.BestSpeed) // the level is valid
	zipped.ModTime = w.content.Made
	w.archive = tar.NewWriter(zipped)

	for _, step := range []func() error{w.addConfig, w.addState, w.archive.Close, zipped.Close, buffered.Flush, f.Sync} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) addTop(name string) error {
	return w.archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: 0o700, ModTime: w.content.Made})
}

func (w *writer) addConfig() error {
	names, err := listConfig(w.host)
	if err := errors.Join(err, w.addTop(configDir)); err != nil {
		return err
	}
	if err := w.addSetting(w.host.File, config.FileName, 0); err != nil {
		return err
	}

	for _, name := range names {
		if name == filepath.Base(w.host.File) || name == config.FileName {
			continue
		}
		if err := w.addSetting(w.host.ConfigPath(name), name, 0); err != nil {
			return err
		}
	}
	return nil
}

var pathLike = regexp.MustCompile(`[^\s"',:{}\[\]]+`)

// listConfig returns the paths below the configuration directory that belong in a backup. The package's directory is ours
// as a whole. Any other may be somebody's home, so of that it returns the settings, and the files that the configuration
// names, such as certificates.
func listConfig(h setup.Host) (names []string, err error) {
	if h.IsSystem() {
		entries, err := os.ReadDir(h.ConfigPath())
		for _, e := range entries {
			names = append(names, e.Name())
		}
		return names, err
	}

	dir, err := filepath.Abs(h.ConfigPath())
	names = slices.Clone(settings)
	for _, file := range []string{h.File, h.ConfigPath(setup.LoginFile)} {
		text, _ := config.ReadFile(file) // adding the file reports why it cannot be read
		for _, word := range pathLike.FindAllString(string(text), -1) {
			name := filepath.Clean(strings.TrimPrefix(word, dir+"/"))
			top, _, _ := strings.Cut(name, "/")
			info, err := os.Stat(h.ConfigPath(name))
			if err == nil && info.Mode().IsRegular() && filepath.IsLocal(name) && !slices.Contains(settings, top) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// maxDepth ends a loop of links.
const maxDepth = 16

// addSetting adds an entry of the configuration directory, if it exists. It follows links, because a new machine would
// lack what they point to. Only those to programs, and those that lead nowhere, stay links.
func (w *writer) addSetting(source, name string, depth int) error {
	info, err := os.Stat(source)
	if err != nil || path.Dir(name) == setup.CommandsDir {
		info, err = os.Lstat(source)
	}

	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case depth > maxDepth:
		return fmt.Errorf("%s is in a loop of links", source)
	case isLeftOut(path.Base(name)) || os.SameFile(info, w.earlier) || os.SameFile(info, w.state):
		return nil
	case info.Mode().IsRegular():
		return w.addFile(path.Join(configDir, name), func() (*os.File, error) { return os.Open(source) })
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(source)
		return errors.Join(err, w.addHeader(path.Join(configDir, name), info, target))
	case !info.IsDir():
		return nil
	}

	entries, err := os.ReadDir(source)
	err = errors.Join(err, w.addHeader(path.Join(configDir, name)+"/", info, ""))
	for _, e := range entries {
		if err == nil {
			err = w.addSetting(filepath.Join(source, e.Name()), path.Join(name, e.Name()), depth+1)
		}
	}
	return err
}

var replacedName = regexp.MustCompile(`^` + replacedPrefix + `\d{8}-\d{6}(-\d+)?$`)

// isLeftOut reports whether a directory entry is neither saved nor replaced.
func isLeftOut(name string) bool {
	return strings.HasPrefix(name, partialPrefix) || replacedName.MatchString(name) || name == "lost+found"
}

// addState adds the databases, and then the small files, so that a refresh token is as new as can be. The daemon can write
// in its directory, so no link leads out of it.
func (w *writer) addState() error {
	if err := w.addTop(stateDir); err != nil {
		return err
	}
	root, err := os.OpenRoot(w.host.State)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer root.Close()

	for _, name := range databases {
		if err := w.addDatabase(root, name); err != nil {
			return err
		}
	}

	return fs.WalkDir(root.FS(), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := e.Info()
		isDatabase := slices.ContainsFunc(databases, func(db string) bool { return strings.HasPrefix(name, db) })

		switch {
		case err != nil:
		case e.IsDir() && isLeftOut(name):
			return fs.SkipDir
		case e.IsDir():
			err = w.addHeader(path.Join(stateDir, name)+"/", info, "")
		case e.Type().IsRegular() && !isDatabase && !os.SameFile(info, w.earlier):
			err = w.addFile(path.Join(stateDir, name), func() (*os.File, error) { return w.host.OpenState(name) })
		}
		if errors.Is(err, fs.ErrNotExist) { // the daemon has just renamed it
			return nil
		}
		return err
	})
}

func (w *writer) addDatabase(root *os.Root, name string) error {
	// After damage the history may still be filling from its spare. Otherwise that would only double the backup.
	if name == daemon.SpareFile && sqlite.ListDamaged(w.host.StatePath(daemon.HistoryFile)) == nil {
		return nil
	}
	if _, err := root.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("in %s: %w", w.host.State, err)
	}

	snapshot := filepath.Join(w.work, name)
	defer os.Remove(snapshot)
	if err := sqlite.Snapshot(w.ctx, w.host.StatePath(name), snapshot); err != nil {
		return err
	}
	return w.addFile(path.Join(stateDir, name), func() (*os.File, error) { return os.Open(snapshot) })
}

func (w *writer) addFile(name string, open func() (*os.File, error)) error {
	f, err := open()
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := w.addHeader(name, info, ""); err != nil {
		return err
	}
	if _, err := io.CopyN(w.archive, untilDone{w.ctx, f}, info.Size()); err != nil {
		return fmt.Errorf("copying %s: %w", name, err)
	}
	w.content.add(name)
	return nil
}

func (w *writer) addHeader(name string, info fs.FileInfo, link string) error {
	header, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return err
	}
	header.Name = name
	return w.archive.WriteHeader(header)
}

// untilDone is a reader that fails once a context has ended.
type untilDone struct {
	ctx context.Context
	io.Reader
}

func (r untilDone) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(b)
}
