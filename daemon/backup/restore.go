package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"mailquorum/internal/config"
	"mailquorum/setup"
)

// ErrRunning means that the monitor runs on the host that is to be restored.
var ErrRunning = errors.New("the monitor is running on this host")

// Check unpacks and checks a backup as Restore does, and changes nothing. The host may be running.
func Check(ctx context.Context, h setup.Host, file string) (Content, error) {
	conf, state := newStages(h)
	defer conf.remove()
	defer state.remove()
	return unpack(ctx, file, map[string]*stage{configDir: conf, stateDir: state})
}

// Restore gives a host the content of a backup, once it has unpacked and checked all of that. It moves what it replaces
// into a new directory within each of the host's two, and returns those. After an error, nothing has changed.
func Restore(ctx context.Context, h setup.Host, file string) (c Content, kept []string, err error) {
	if h.IsRunning() {
		return c, nil, ErrRunning
	}

	conf, state := newStages(h)
	defer conf.remove()
	defer state.remove()
	if c, err = unpack(ctx, file, map[string]*stage{configDir: conf, stateDir: state}); err != nil {
		return c, nil, err
	}
	if h.IsRunning() {
		return c, nil, ErrRunning
	}

	var x exchange
	err = x.replaceConfig(h, conf)
	if err == nil && c.HasKey {
		err = x.replaceState(h, state, file)
	}
	if err != nil {
		return c, nil, errors.Join(err, x.undo())
	}
	return c, x.kept, nil
}

func newStages(h setup.Host) (conf, state *stage) {
	return &stage{top: configDir, dir: h.ConfigPath(), keepsName: h.IsSystem()}, &stage{top: stateDir, dir: h.State}
}

// exchange puts stages in place by renames, and can take those back.
type exchange struct {
	done [][2]string // from, to
	kept []string
}

// replaceConfig replaces the file, the settings, and all else that the backup has. Other entries stay.
func (x *exchange) replaceConfig(h setup.Host, s *stage) error {
	name := filepath.Base(h.File)
	if s.root != nil {
		if err := s.root.Rename(config.FileName, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	fresh, err := listNames(s.work)
	if err != nil {
		return err
	}
	state, _ := os.Stat(h.State)
	fresh = slices.DeleteFunc(fresh, func(name string) bool { // a script has copied it along with the directory around it
		info, _ := os.Stat(h.ConfigPath(name))
		return info != nil && os.SameFile(info, state)
	})
	return x.replace(s, slices.Concat([]string{name}, settings, fresh), fresh)
}

// replaceState replaces all entries but the backup itself, since a log or a spare history must not outlive its database.
func (x *exchange) replaceState(h setup.Host, s *stage, backup string) error {
	if err := h.PassOnRefreshTokens(s.root); err != nil {
		return err
	}

	old, err := listNames(s.dir)
	if err != nil {
		return err
	}
	source, _ := os.Stat(backup)
	old = slices.DeleteFunc(old, func(name string) bool {
		info, _ := os.Lstat(filepath.Join(s.dir, name))
		return info != nil && os.SameFile(info, source)
	})

	fresh, err := listNames(s.work)
	if err != nil {
		return err
	}
	return x.replace(s, old, fresh)
}

func listNames(dir string) (names []string, err error) {
	if dir == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !isLeftOut(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// replace moves those of the old entries aside that exist, and then the fresh ones from the stage into their place.
func (x *exchange) replace(s *stage, old, fresh []string) (err error) {
	var keep string
	for _, name := range old {
		if _, err := os.Lstat(filepath.Join(s.dir, name)); err != nil {
			continue
		}
		if keep == "" {
			if keep, err = x.makeKeep(s); err != nil {
				return err
			}
		}
		if err := x.rename(filepath.Join(s.dir, name), filepath.Join(keep, name)); err != nil {
			return err
		}
	}

	for _, name := range fresh {
		if err := x.rename(filepath.Join(s.work, name), filepath.Join(s.dir, name)); err != nil {
			return err
		}
	}
	if keep == "" && fresh == nil {
		return nil
	}
	return syncDir(s.dir)
}

// makeKeep creates the directory for the replaced entries. It belongs to the owner of the directory around it.
func (x *exchange) makeKeep(s *stage) (string, error) {
	if err := s.open(); err != nil {
		return "", err
	}

	first := filepath.Join(s.dir, replacedPrefix+time.Now().UTC().Format("20060102-150405"))
	keep := first
	err := os.Mkdir(keep, 0o700)
	for n := 2; errors.Is(err, fs.ErrExist); n++ {
		keep = fmt.Sprintf("%s-%d", first, n)
		err = os.Mkdir(keep, 0o700)
	}
	if err != nil {
		return "", err
	}

	x.kept = append(x.kept, keep)
	if os.Geteuid() == 0 {
		err = os.Lchown(keep, int(s.owner.Uid), int(s.owner.Gid))
	}
	return keep, err
}

func (x *exchange) rename(from, to string) error {
	err := os.Rename(from, to)
	if err == nil {
		x.done = append(x.done, [2]string{from, to})
	}
	return err
}

func (x *exchange) undo() (err error) {
	for _, move := range slices.Backward(x.done) {
		err = errors.Join(err, os.Rename(move[1], move[0]))
	}
	for _, keep := range x.kept {
		err = errors.Join(err, os.Remove(keep)) // it fails unless all is back in place
	}
	return err
}
