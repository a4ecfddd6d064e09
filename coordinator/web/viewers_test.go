package web

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
)

// hooked is a Source and Reports that calls a function in each reading.
type hooked struct {
	fixed
	Reports
	hook func()
}

func (h hooked) DomainOverview(domain string) api.Status {
	h.hook()
	return h.fixed.DomainOverview(domain)
}

func (h hooked) SLAContext(context.Context, api.Period, string) ([]api.SLA, error) {
	h.hook()
	return nil, nil
}

func TestAPanicIsOnlyItsPagesError(t *testing.T) {
	var log strings.Builder
	hasBug := true
	source := hooked{fixed: domainOutage(2), hook: func() {
		if hasBug {
			panic("planted")
		}
	}}
	opt := optionsOf(source.fixed)
	opt.Reports, opt.Log = source, slog.New(slog.NewTextHandler(&log, nil))

	month := time.Now().Format("2006-01")
	for path, h := range map[string]http.Handler{
		"/?domain=d0.test":              Handler(source, opt),
		"/api/v1/status?domain=d0.test": Handler(source, opt),
		"/sla/" + month:                 Handler(source, opt),
		"/domains/d0.test/":             PublicHandler(source, opt),
		"/domains/d0.test/sla/" + month: PublicHandler(source, opt),
	} {
		hasBug = true
		log.Reset()
		for range 20 { // that would use up all turns
			code, body, _ := get(t, h, path)
			wantEqual(t, "status of "+path, code, http.StatusInternalServerError)
			wantTexts(t, path, body, []string{"a bug in mailquorum"}, "planted")
		}
		wantTexts(t, "log of "+path, log.String(), []string{"panic=planted", "viewers_test.go"})

		hasBug = false
		code, _, _ := get(t, h, path)
		wantEqual(t, "next status of "+path, code, http.StatusOK)
	}
}

func TestThePagesSayWhatIsWrongWithTheHistory(t *testing.T) {
	f := domainOutage(2)
	h := Handler(f, Options{HistoryProblem: func() string { return "The history is broken." }})
	for _, path := range []string{"/", "/?domain=d0.test", "/incidents/" + f.status.Incidents[0].ID} {
		_, page, _ := get(t, h, path)
		wantTexts(t, path, page, []string{"The history is broken."})
	}
	wantTexts(t, "the public view", readAll(t, h, "/public/"), nil, "broken")
}

// A stranger can ask for more documents than the cache holds, or for one many times, and hang up.
func TestRequestsDoNotWaitAfterTheirReadersHaveGone(t *testing.T) {
	for path, limit := range map[string]int{
		"/public/domains/d%d.test/sla/2000-01": 1,
		"/public/domains/d%d.test/":            maxViews,
		"/?domain=d%d.test":                    maxPages,
		"/api/v1/status?domain=d%d.test":       maxPages,
	} {
		synctest.Test(t, func(t *testing.T) {
			const domains = 40
			answered := make(chan struct{})
			source := hooked{fixed: domainOutage(domains), hook: func() { <-answered }}
			opt := optionsOf(source.fixed)
			opt.Reports = source
			h := Handler(source, opt)

			var open atomic.Int64
			ctx, hangUp := context.WithCancel(t.Context())
			for i := range 5 * domains {
				open.Add(1)
				go func() {
					defer open.Add(-1)
					h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", fmt.Sprintf(path, i%domains), nil))
				}()
			}
			synctest.Wait()

			var patient sync.WaitGroup
			for i := range domains {
				patient.Go(func() {
					code, _, _ := get(t, h, fmt.Sprintf(path, i))
					wantEqual(t, "status for a reader of "+path+" who stays", code, http.StatusOK)
				})
			}
			synctest.Wait()

			hangUp()
			synctest.Wait()
			wantEqual(t, "requests for "+path+" that outlast their readers", int(open.Load()), limit)

			close(answered)
			patient.Wait()
		})
	}
}

// unmeasured is a history whose past takes for ever to measure.
type unmeasured struct{ Reports }

func (unmeasured) SLAContext(ctx context.Context, _ api.Period, _ string) ([]api.SLA, error) {
	<-ctx.Done()
	return nil, api.ErrMeasuring
}

func TestAPublicReportDoesNotWaitForThePastToBeMeasured(t *testing.T) {
	f := domainOutage(2)
	opt := optionsOf(f)
	opt.Reports = unmeasured{}

	w := httptest.NewRecorder()
	PublicHandler(f, opt).ServeHTTP(w, httptest.NewRequest("GET", "/domains/d0.test/sla/"+time.Now().Format("2006"), nil))
	wantEqual(t, "status", w.Code, http.StatusServiceUnavailable)
	wantEqual(t, "seconds until the page asks again", w.Header().Get("Refresh"), "5")
	wantTexts(t, "the page", w.Body.String(), []string{"being prepared"})
}
