//go:build !race

package demo

import (
	"embed"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"time"
)

var (
	searches = flag.Int("searches", 1, "how many random tales TestSearch plays")
	firstOf  = flag.Uint64("seed", 1, "the seed of the first")
)

// TestSearch plays random tales on real daemons and a real mesh, in virtual time: partitions of the
// regions, crashes, goodbyes, restarts with and without a disk, clocks that jump, an agent whose key
// is stolen and who lies, and a provider that fails and comes back. It checks the invariants during
// each tale, and after all faults are repaired. It prints a failing tale, for use in testdata/tales.
func TestSearch(t *testing.T) {
	t.Parallel()
	for i := range *searches {
		seed := *firstOf + uint64(i)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			play(t, func(s *tale) {
				random := rand.New(rand.NewPCG(seed, 0))
				for range 12 {
					s.do(s.next(random))
					s.do(fmt.Sprint("wait ", time.Duration(10+random.IntN(170))*time.Second))
				}
			}, fmt.Sprintf("go test ./internal/testing/demo -run TestSearch -seed %d -v", seed))
		})
	}
}

//go:embed testdata/tales
var tales embed.FS

// TestTales plays the saved tales. Each describes the bug that it found.
func TestTales(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	files, err := tales.ReadDir("testdata/tales")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		text, err := tales.ReadFile(path.Join("testdata/tales", f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimSuffix(f.Name(), ".txt")
		t.Run(name, func(t *testing.T) {
			play(t, func(s *tale) {
				for line := range strings.Lines(string(text)) {
					if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
						s.do(line)
					}
				}
			}, "go test ./internal/testing/demo -run TestTales/"+name+" -v")
		})
	}
}

// play runs a tale in a new world and repairs all faults. On failure it logs how to replay the tale.
func play(t *testing.T, tell func(*tale), again string) {
	inBubble(t, smallFile+MoreRegions, func(b *bubble) {
		s := newTale(b)
		defer func() {
			if b.Failed() {
				b.Logf("to play it again: %s\nto keep it: put this into internal/testing/demo/testdata/tales, with its story in a comment\n%s", again, strings.Join(s.told, "\n"))
			}
		}()
		tell(s)
		s.end()
	})
}

// next generates the next event.
func (s *tale) next(r *rand.Rand) string {
	for {
		n := regions[r.IntN(len(regions))]
		runs := s.Hosts[n].Parts().Node != nil
		coordinates := s.coordinator(n) != nil
		switch r.IntN(10) {
		case 0, 1:
			sides := make([]string, len(regions))
			for i := range sides {
				sides[i] = fmt.Sprint(r.IntN(3))
			}
			return "part " + strings.Join(sides, " ")
		case 2:
			return "join"
		case 3, 4:
			if s.broken {
				return "provider works"
			}
			return "provider fails"
		case 5: // one must stay up to answer queries
			if runs && !(coordinates && len(s.Coordinators()) == 1) {
				return []string{"crash ", "leave "}[len(s.told)/2%2] + n
			}
		case 6, 7:
			if len(s.down) > 0 {
				return "start " + s.down[0] + []string{"", "", " empty"}[r.IntN(3)]
			}
		case 8:
			if s.quit != nil {
				return "thief gone"
			}
			if runs && !coordinates {
				return "thief " + n
			}
		case 9:
			if runs {
				return "clock " + n + []string{" 1h0m0s", " -1h0m0s", " 2s", " 0s"}[r.IntN(4)]
			}
		}
	}
}
