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
	"os/user"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/klauspost/compress/gzip"

	"mailquorum/coordinator/records/history"
	"mailquorum/daemon"
	"mailquorum/internal/sqlite"
	"mailquorum/setup"
)

// The errors about a file that is to be restored.
var (
	ErrForeign = errors.New("it is not a backup of mailquorum")
	ErrDamaged = errors.New("it is cut off or damaged")
)

// splitName returns the directory of a backup that has an entry, and the entry's path in that: "." for the directory
// itself. It returns nil for a name that no backup has.
func splitName(name string) []string {
	top, rest, _ := strings.Cut(path.Clean(name), "/")
	if top != configDir && top != stateDir || slices.Contains(strings.Split(name, "/"), "..") {
		return nil
	}
	return []string{top, path.Clean(rest)}
}

// unpack reads a whole backup into its two stages, and checks what it has got.
func unpack(ctx context.Context, file string, stages map[string]*stage) (c Content, err error) {
	f, err := os.Open(file)
	if err != nil {
		return c, err
	}
	defer f.Close()

	unzipped, err := gzip.NewReader(bufio.NewReaderSize(untilDone{ctx, f}, 1<<20))
	if errors.Is(err, gzip.ErrHeader) || errors.Is(err, io.EOF) {
		return c, ErrForeign
	} else if err != nil {
		return c, explainReadError(err)
	}

	archive := tar.NewReader(unzipped)
	for isFirst := true; ; isFirst = false {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if isFirst && errors.Is(err, tar.ErrHeader) {
			return c, ErrForeign
		} else if err != nil {
			return c, explainReadError(err)
		}

		name := splitName(header.Name)
		if name == nil {
			return c, fmt.Errorf("%w: it has the entry %q", ErrForeign, header.Name)
		}
		if header.ModTime.After(c.Made) {
			c.Made = header.ModTime
		}
		if header.Typeflag == tar.TypeReg || header.Typeflag == tar.TypeSymlink && name[0] == configDir {
			c.add(path.Join(name...))
		}
		if err := stages[name[0]].add(name[1], header, archive); err != nil {
			return c, explainReadError(err)
		}
	}

	if _, err := io.Copy(io.Discard, unzipped); err != nil { // gzip's checksum is at the very end
		return c, explainReadError(err)
	}
	if !c.HasConfiguration && !c.HasKey {
		return c, fmt.Errorf("%w: it has neither a configuration file nor a host's key", ErrForeign)
	}
	if c.HasKey {
		err = checkState(ctx, stages[stateDir].work)
	}
	return c, err
}

// explainReadError blames the backup for all errors but those of a disk and of the context.
func explainReadError(err error) error {
	if errors.As(err, new(syscall.Errno)) || errors.Is(err, context.Canceled) || errors.Is(err, ErrForeign) {
		return err
	}
	return fmt.Errorf("%w (%w)", ErrDamaged, err)
}

// checkState reads the key and all databases of a state directory.
func checkState(ctx context.Context, dir string) error {
	if _, err := (setup.Host{State: dir}).ReadState(); err != nil {
		return fmt.Errorf("%w (%w)", ErrDamaged, err)
	}

	for _, name := range databases {
		file := filepath.Join(dir, name)
		info, err := os.Lstat(file)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
		case !info.Mode().IsRegular():
			err = ErrForeign
		case name == daemon.HistoryFile || name == daemon.SpareFile:
			err = history.CheckFile(ctx, file)
		default:
			err = sqlite.CheckFile(ctx, file, nil, nil)
		}

		switch {
		case errors.Is(err, sqlite.ErrVersion):
			return errors.New("another release of mailquorum has written it, and this one cannot read its databases. " +
				"Install that release first")
		case errors.Is(err, sqlite.ErrCorrupt):
			return fmt.Errorf("%w (%s: %w)", ErrDamaged, name, err)
		case err != nil:
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// stage gathers the new content of one of a host's directories. It lies inside that, so that a rename puts it in place.
type stage struct {
	top, dir  string // the directory's name in a backup, and its path on this host
	keepsName bool   // files get the user and group of their names in the backup, as far as this machine has them

	work      string // "" until there is an entry
	root      *os.Root
	owner     *syscall.Stat_t // of dir
	isCreated bool            // dir did not exist
}

func (s *stage) open() (err error) {
	if s.root != nil {
		return nil
	}

	_, err = os.Stat(s.dir)
	s.isCreated = errors.Is(err, fs.ErrNotExist)
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	info, err := os.Stat(s.dir)
	if err != nil {
		return err
	}
	s.owner = info.Sys().(*syscall.Stat_t)

	if s.work, err = makeWorkDir(s.dir); err != nil {
		return err
	}
	s.root, err = os.OpenRoot(s.work)
	return err
}

// remove removes the stage, and the directory that was created for it if that is still empty.
func (s *stage) remove() {
	if s.root != nil {
		s.root.Close()
	}
	if s.work != "" {
		_ = os.RemoveAll(s.work) // the next backup or restore there tries again
	}
	if s.isCreated {
		_ = os.Remove(s.dir)
	}
}

// add unpacks one entry. No name and no link leads it out of the stage.
func (s *stage) add(name string, header *tar.Header, content io.Reader) error {
	if top, _, _ := strings.Cut(name, "/"); top == "." || isLeftOut(top) {
		return nil
	}
	if err := s.open(); err != nil {
		return err
	}
	if err := s.makeParents(name); err != nil {
		return err
	}

	mode := header.FileInfo().Mode() & fs.ModePerm
	if s.top == stateDir {
		mode &= 0o700
	}

	var err error
	switch link := splitName(header.Linkname); {
	case header.Typeflag == tar.TypeDir:
		mode |= 0o700 | header.FileInfo().Mode()&fs.ModeSetgid
		err = s.root.MkdirAll(name, 0o700)
	case header.Typeflag == tar.TypeReg:
		err = s.writeFile(name, content)
	case header.Typeflag == tar.TypeLink && link != nil && link[0] == s.top:
		return s.root.Link(link[1], name)
	case header.Typeflag == tar.TypeSymlink:
		return errors.Join(s.root.Symlink(header.Linkname, name), s.setOwner(name, header))
	default:
		return fmt.Errorf("%w: its entry %q is neither a file nor a directory", ErrForeign, header.Name)
	}
	if err != nil {
		return err
	}
	return errors.Join(s.setOwner(name, header), s.root.Chmod(name, mode))
}

// makeParents creates the directories above an entry, if the backup has none for them.
func (s *stage) makeParents(name string) error {
	parent := path.Dir(name)
	if _, err := s.root.Stat(parent); !errors.Is(err, fs.ErrNotExist) {
		return nil // creating the entry meets any other error
	}
	return s.add(parent, &tar.Header{Typeflag: tar.TypeDir, Mode: 0o750}, nil)
}

func (s *stage) writeFile(name string, content io.Reader) error {
	f, err := s.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Sync(), f.Close())
}

// setOwner gives what root has unpacked to the owner of the directory, whose numbers may differ on a new machine.
func (s *stage) setOwner(name string, header *tar.Header) error {
	if os.Geteuid() != 0 {
		return nil
	}

	uid, gid := int(s.owner.Uid), int(s.owner.Gid)
	if s.keepsName {
		if u, err := user.Lookup(header.Uname); err == nil {
			uid, _ = strconv.Atoi(u.Uid)
		}
		if g, err := user.LookupGroup(header.Gname); err == nil {
			gid, _ = strconv.Atoi(g.Gid)
		}
	}
	return s.root.Lchown(name, uid, gid)
}
