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
