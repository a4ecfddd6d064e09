package alertmanager

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

// member is an Alertmanager that answers with status and records the alerts that it accepted.
type member struct {
	status int
	mu     sync.Mutex
	got    []alert
	path   string
}

func (m *member) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b, _ := io.ReadAll(r.Body)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.path = r.URL.Path
	w.WriteHeader(m.status)
	if m.status == 200 {
		var as []alert
		if json.Unmarshal(b, &as) == nil {
			m.got = append(m.got, as...)
		}
	}
}

func cluster(t *testing.T, status ...int) (*Destination, []*member) {
	t.Helper()
	var urls []string
	var ms []*member
	for _, s := range status {
		m := &member{status: s}
		srv := httptest.NewServer(m)
		t.Cleanup(srv.Close)
		urls, ms = append(urls, srv.URL+"/prefix/"), append(ms, m)
	}
	d, err := New(Config{URLs: urls, Post: post.Config{Allow: loopback}})
	if err != nil {
		t.Fatal(err)
	}
	return d, ms
}

var event = notify.Event{
	Action:    store.Trigger,
	Alert:     api.AlertID{Cluster: "test", Subject: "outage/mx", Epoch: 1},
	Summary:   "mx is down",
	Severity:  notify.Critical,
	Source:    "acme",
	Component: "mx",
	Class:     "outage",
	At:        time.Date(2026, 11, 22, 10, 0, 0, 0, time.UTC),
	Links:     []notify.Link{{Href: "https://status.example/1"}},
}

func TestEveryMemberGetsTheAlertAndItsEnd(t *testing.T) {
	d, ms := cluster(t, 200, 200)
	end := event
	end.Action, end.At = store.Resolve, event.At.Add(time.Hour)
	for _, e := range []notify.Event{event, end} {
		if err := d.Send(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	for i, m := range ms {
		if len(m.got) != 2 || m.path != "/prefix/api/v2/alerts" {
			t.Fatalf("member %d got %d alerts at %s, want 2 at /prefix/api/v2/alerts", i, len(m.got), m.path)
		}
		a, z := m.got[0], m.got[1]
		if !a.StartsAt.Equal(event.At) {
			t.Errorf("member %d: startsAt of the trigger = %v, want %v", i, a.StartsAt, event.At)
		}
		if left := time.Until(a.EndsAt); left < alertLifetime/2 {
			t.Errorf("member %d: the trigger expires in %v, want at least %v", i, left, alertLifetime/2)
		}
		if !z.EndsAt.Equal(end.At) {
			t.Errorf("member %d: endsAt of the resolve = %v, want %v", i, z.EndsAt, end.At)
		}
		if z.StartsAt.After(z.EndsAt) {
			t.Errorf("member %d: startsAt of the resolve = %v, want no later than %v", i, z.StartsAt, z.EndsAt)
		}
		for k, v := range a.Labels {
			if z.Labels[k] != v {
				t.Errorf("member %d: label %s of the resolve = %q, want %q as in the trigger", i, k, z.Labels[k], v)
			}
		}
	}
}

func TestOneMemberIsEnough(t *testing.T) {
	d, _ := cluster(t, 500, 200, 400)
	if err := d.Send(t.Context(), event); err != nil {
		t.Errorf("error of Send when one of three members accepts = %v, want nil", err)
	}
	for _, c := range []struct {
		status              []int
		permanent, rejected bool
	}{{[]int{400, 400}, true, true}, {[]int{400, 500}, false, false}, {[]int{429, 400}, false, true}} {
		t.Run(fmt.Sprint(c.status), func(t *testing.T) {
			d, _ := cluster(t, c.status...)
			err := d.Send(t.Context(), event)
			e, ok := errors.AsType[*notify.Error](err)
			if !ok {
				t.Fatalf("error of Send when no member accepts = %v, want a *notify.Error", err)
			}
			if e.Permanent != c.permanent || e.Rejected != c.rejected {
				t.Errorf("the error %q has Permanent %v and Rejected %v, want %v and %v",
					err, e.Permanent, e.Rejected, c.permanent, c.rejected)
			}
		})
	}
}

func TestARaiseReplacesTheAlertAndAResolveEndsBoth(t *testing.T) {
	var earlier []notify.Event
	for _, step := range []struct {
		action   store.Action
		severity notify.Severity
		want     string
	}{
		{store.Trigger, notify.Warning, "warning=true "},
		{store.Trigger, notify.Critical, "warning=false critical=true "},
		{store.Trigger, notify.Warning, "warning=false critical=true "},
		{store.Resolve, notify.Warning, "warning=false critical=false "},
	} {
		e := event
		e.Action, e.Severity, e.Earlier = step.action, step.severity, earlier
		firing := ""
		for _, a := range buildAlerts(e) {
			firing += fmt.Sprintf("%s=%v ", a.Labels["severity"], !a.EndsAt.Equal(e.At))
		}
		if firing != step.want {
			t.Errorf("whether each severity fires after event %d, a %s as %s = %q, want %q",
				len(earlier)+1, step.action, step.severity, firing, step.want)
		}
		earlier = append(earlier, e)
	}
}
