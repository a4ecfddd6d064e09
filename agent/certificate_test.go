package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"testing"
	"time"

	"mailquorum/probes"
)

func TestAStallExcusesATimeoutButNoBadCertificate(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.has(2*time.Minute, probes.Delivered)
		check := w.agent.selfCheck
		began := time.Now().Add(-10 * time.Second)
		check.stalls.mu.Lock()
		check.stalls.past = []stall{{began, time.Now()}}
		check.stalls.mu.Unlock()

		for cause, want := range map[error]probes.Outcome{
			os.ErrDeadlineExceeded: probes.Unknown,
			&tls.CertificateVerificationError{Err: errors.New("another name")}: probes.Failed,
		} {
			err := &probes.Error{Stage: probes.StageTLS, Outcome: probes.Failed, Err: cause}
			if got := check.diagnose(context.Background(), check.servers[0], began, err); got.IsOurs != (want == probes.Unknown) {
				w.Errorf("%v gives %+v, want the outcome %v", cause, got, want)
			}
		}
	})
}

func TestWhenACertificateCountsAsRenewed(t *testing.T) {
	start := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	certificates := map[rune]expiringCertificate{
		'a': {Host: "mx1", NotAfter: start.AddDate(0, 0, 5)},
		'b': {Host: "mx1", NotAfter: start.AddDate(0, 0, 8)},
		'n': {Host: "mx1"}, // a new one
		'o': {Host: "mx2"},
	}

	// Each letter is the certificate of one connection. They are an hour apart.
	for connections, want := range map[string]rune{
		"annnn": 'a', "annnnn": 'n', "annnannn": 'a', "babab": 'a', "abbbbb": 'b', "aoooooo": 'a', "nnna": 'a',
	} {
		var known expiringCertificate
		for hour, letter := range connections {
			known = known.update(start.Add(time.Duration(hour)*time.Hour), certificates[letter], renewalWait)
		}
		if !known.NotAfter.Equal(certificates[want].NotAfter) {
			t.Errorf("after %s, the known certificate is %+v, want %c", connections, known, want)
		}
	}
}
