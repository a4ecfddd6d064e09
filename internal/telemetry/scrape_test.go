package telemetry

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// slowReader takes its answer when its channel is closed.
type slowReader struct {
	*httptest.ResponseRecorder
	reads chan struct{}
}

func (r slowReader) Write(p []byte) (int, error) {
	<-r.reads
	return r.ResponseRecorder.Write(p)
}

func TestOnlyScrapesThatOverlapShareAText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, texts := NewMetrics(""), 0.0
		m.GaugeFunc("mailquorum_config_version", func() float64 { texts++; return texts })
		wantText := func(when, number string) {
			t.Helper()
			synctest.Wait()
			w := httptest.NewRecorder()
			m.ServeHTTP(w, nil)
			if !strings.Contains(w.Body.String(), "\nmailquorum_config_version "+number+"\n") {
				t.Errorf("a scrape %s does not get text %s of %v", when, number, texts)
			}
		}

		wantText("at first", "1")
		wantText("after that has ended", "2")
		slow := slowReader{httptest.NewRecorder(), make(chan struct{})}
		go m.ServeHTTP(slow, nil)
		wantText("beside a slow one", "3")
		time.Sleep(maxSharedAge)
		wantText("a second later", "4")
		close(slow.reads)
		wantText("after the slow one", "5")
	})
}
