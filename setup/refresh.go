package setup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"mailquorum/internal/replace"
	"mailquorum/internal/secret"
	"mailquorum/internal/wait"
)

// lockPatience is how long to wait for another process's token request, which takes at most 25 s.
const lockPatience = 30 * time.Second

// TokenFile keeps an account's newest refresh token in the state directory, for the daemon and for the commands
// beside it. It implements oauth.Store. Its errors and its log hold no token.
type TokenFile struct {
	Host       Host
	Name       string        // of the account's secret
	Configured secret.Secret // that secret; a saved token counts only if it descends from this one
	Log        *slog.Logger
}

type savedToken struct {
	From  string `json:"from"` // SHA-256 of the configured token
	Token string `json:"token"`
}

func (f TokenFile) file(extension string) string { return "oauth-" + f.Name + extension }

func (f TokenFile) origin() string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(f.Configured.RevealValue())))
}

// Lock blocks for at most 30 s. It fails for a user who could not save the next token. On a full or read-only
// disk it goes on without a lock, because the daemon must keep working.
func (f TokenFile) Lock(ctx context.Context) (saved secret.Secret, unlock func(), err error) {
	lock, err := f.openLock()
	if errors.Is(err, fs.ErrPermission) {
		return saved, nil, fmt.Errorf(
			"this would use up the daemon's refresh token: run it as root, or as the daemon's user: %w", err)
	}
	if err != nil {
		f.Log.Warn("cannot lock the refresh token", "secret", f.Name, "err", err)
		return f.load(), func() {}, nil
	}

	ctx, cancel := context.WithTimeout(ctx, lockPatience)
	defer cancel()

	for errors.Is(unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		if !wait.For(ctx, 20*time.Millisecond) {
			lock.Close()
			return saved, nil, fmt.Errorf("another process holds %s", f.Host.StatePath(f.file(".lock")))
		}
	}
	return f.load(), func() { lock.Close() }, nil
}

// openLock opens a file that is never replaced, unlike the token's.
func (f TokenFile) openLock() (*os.File, error) {
	dir, err := f.Host.stateDir().makeDir(".")
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	lock, err := dir.OpenFile(f.file(".lock"), os.O_RDONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return f.Host.OpenState(f.file(".lock"))
	}
	if err != nil {
		return nil, err
	}

	if err := replace.GiveToOwner(dir, lock); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

func (f TokenFile) load() secret.Secret {
	var saved savedToken
	content, err := f.Host.stateDir().read(f.file(".json"))
	if err == nil && json.Unmarshal(content, &saved) != nil {
		err = errors.New("its file is damaged")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.Log.Warn("cannot load the saved refresh token", "secret", f.Name, "err", err)
	}

	if saved.From != f.origin() {
		return secret.Secret{}
	}
	return secret.New(saved.Token)
}

// Save replaces the file, which only its owner can read. It logs a failure.
func (f TokenFile) Save(newest secret.Secret) {
	content, _ := json.Marshal(savedToken{f.origin(), newest.RevealValue()}) // strings cannot fail
	if err := f.Host.stateDir().write(f.file(".json"), content); err != nil {
		f.Log.Error("cannot save the new refresh token: after a restart the old one may be refused",
			"secret", f.Name, "err", err)
	}
}

// PassOnRefreshTokens writes this host's saved refresh tokens over those in a restored state directory that descend from
// the same secret. A provider may accept only the newest one.
func (h Host) PassOnRefreshTokens(restored *os.Root) error {
	names, _ := fs.Glob(restored.FS(), TokenFile{Name: "*"}.file(".json")) // the pattern is valid
	for _, name := range names {
		var own, old savedToken
		ownContent, _ := h.stateDir().read(name) // what cannot be read cannot be decoded
		oldContent, _ := restored.ReadFile(name)
		if json.Unmarshal(ownContent, &own) != nil || json.Unmarshal(oldContent, &old) != nil || own.From != old.From {
			continue
		}

		f, err := restored.OpenFile(name, os.O_WRONLY|os.O_TRUNC, 0) // that keeps its owner
		if err != nil {
			return err
		}
		_, err = f.Write(ownContent)
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}
