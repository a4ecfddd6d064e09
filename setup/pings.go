package setup

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"mailquorum/internal/secret"
)

// Pings is how this host's pings of the dead-man switch fare. The zero value means that it has tried none.
type Pings struct {
	Switch     string    `json:"switch"`      // a digest of the URL
	WasReached bool      `json:"was_reached"` // at that URL, ever
	Problem    string    `json:"problem"`     // why the last ping was withheld or has failed; "" if it was sent
	Since      time.Time `json:"since"`       // when pings last began to succeed, or ceased to
}

// ReadPings returns what the daemon has recorded, or the zero value if that cannot be read.
func (h Host) ReadPings() (p Pings) {
	content, _ := h.stateDir().read(pingsFile)
	if json.Unmarshal(content, &p) != nil {
		return Pings{}
	}
	return p
}

// NewPingRecorder returns a function that records the result of a ping: nil, or why it did not get through. The
// function writes only what is new, returns the disk's error, and is not safe for concurrent use.
// The results of another URL are forgotten at once.
func (h Host) NewPingRecorder(url secret.Secret) func(now time.Time, problem error) error {
	saved := h.ReadPings()
	p := saved
	save := func() error {
		if p == saved {
			return nil
		}

		content, _ := json.Marshal(p) // plain data cannot fail
		err := h.stateDir().write(pingsFile, content)
		if err == nil {
			saved = p
		}
		return err
	}

	if digest := fmt.Sprintf("%.8x", sha256.Sum256([]byte(url.RevealValue()))); p.Switch != digest {
		p = Pings{Switch: digest}
		_ = save() // the first ping tries again
	}

	return func(now time.Time, problem error) error {
		if isWorking := p.Problem == ""; p.Since.IsZero() || isWorking != (problem == nil) {
			p.Since = now.UTC().Truncate(time.Second)
		}

		p.Problem = ""
		if problem != nil {
			p.Problem = problem.Error()
		}
		p.WasReached = p.WasReached || problem == nil
		return save()
	}
}
