package agent

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// inTracedWorld is inWorld with traces. wantSpans returns a canary's exported spans, and fails
// unless they have these names, apart from resolve.
func inTracedWorld(t *testing.T, tale func(w *world, wantSpans func(c probes.Canary, names string) tracetest.SpanStubs)) {
	exporter := tracetest.NewInMemoryExporter()
	inWorld(t, func(c *Config) { c.Tracer = sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter)) }, func(w *world) {
		tale(w, func(c probes.Canary, want string) tracetest.SpanStubs {
			w.Helper()
			synctest.Wait()
			spans := slices.DeleteFunc(exporter.GetSpans(), func(s tracetest.SpanStub) bool {
				return s.Name == "resolve" || !strings.Contains(c.Trace, s.SpanContext.TraceID().String())
			})
			var names []string
			for _, s := range spans {
				names = append(names, s.Name)
			}
			if strings.Join(names, " ") != want {
				w.Fatalf("the spans are %v, want %s", names, want)
			}
			return spans
		})
	})
}

func (w *world) wantFailedSpan(s tracetest.SpanStub, attributes ...attribute.KeyValue) {
	w.Helper()
	for _, a := range append(attributes, attribute.String("server.address", "mail.provider.test")) {
		if s.Status.Code != codes.Error || !slices.Contains(s.Attributes, a) {
			w.Errorf("span %s: %v with %v, want an error with %v", s.Name, s.Status, s.Attributes, a)
		}
	}
}

func TestTraceIsExportedBeforeTheOutcomeAndSurvivesARestart(t *testing.T) {
	inTracedWorld(t, func(w *world, wantSpans func(probes.Canary, string) tracetest.SpanStubs) {
		w.provider.Set(mailsim.Drop)
		time.Sleep(2 * time.Minute)
		overdue := wantSpans(w.has(time.Minute, probes.InFlight), "connect tls auth envelope data canary overdue")[6]
		if overdue.Status.Code != codes.Error {
			t.Errorf("the span of an overdue message has the status %v, want an error", overdue.Status)
		}
		w.stop()
		w.start()
		spans := wantSpans(w.has(10*time.Minute, probes.Lost), "connect tls auth envelope data canary overdue transit")
		root, transit := spans[5], spans[7]
		w.wantFailedSpan(transit, attribute.String("error.type", "overdue"))
		if took := transit.EndTime.Sub(transit.StartTime); took < 4*time.Minute || transit.Parent.SpanID() != root.SpanContext.SpanID() {
			t.Errorf("transit took %v, as a child of %v", took, transit.Parent.SpanID())
		}
	})
}

func TestTraceShowsTheFailingStage(t *testing.T) {
	inTracedWorld(t, func(w *world, wantSpans func(probes.Canary, string) tracetest.SpanStubs) {
		w.provider.Set(mailsim.Reject)
		spans := wantSpans(w.has(10*time.Minute, probes.Policy), "connect tls auth envelope canary")
		for _, s := range spans[3:] {
			w.wantFailedSpan(s, attribute.String("error.type", "policy"), attribute.Int("mailquorum.reply.code", 550))
		}
		w.provider.Set(mailsim.RcptDelay(90 * time.Second))
		hung := wantSpans(w.has(10*time.Minute, probes.Failed), "connect tls auth envelope canary")[3]
		w.wantFailedSpan(hung, attribute.String("error.type", "failed"))
		if took := hung.EndTime.Sub(hung.StartTime); took < time.Second {
			t.Errorf("the span of a stage that timed out took %v", took)
		}
	})
}

func TestTraceShowsWhereLateMailWaited(t *testing.T) {
	inTracedWorld(t, func(w *world, wantSpans func(probes.Canary, string) tracetest.SpanStubs) {
		w.has(5*time.Minute, probes.Delivered)
		sent := time.Now().Add(-time.Hour)
		after := func(seconds time.Duration) time.Time { return sent.Add(seconds * time.Second) }
		c := probes.Canary{
			Trace:   "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
			Outcome: probes.Delivered, // before its deadline
			Sent:    sent, Accepted: after(1), Resolved: after(100), Latency: 100 * time.Second,
			Hops: []probes.Hop{
				{By: "relay", At: sent},
				{By: "ahead", At: after(3600)},
				{By: "gateway", At: after(3)},
				{By: "behind", At: after(-3600)},
				{By: "mailbox", At: after(101)},
			},
		}
		w.agent.routes[0].traceTransit(c)

		spans := wantSpans(c, "hop mailbox hop behind hop gateway hop ahead hop relay transit")
		for i, want := range [][2]time.Duration{{100, 100}, {100, 100}, {3, 100}, {3, 3}, {1, 3}, {1, 100}} {
			if s := spans[i]; !s.StartTime.Equal(after(want[0])) || !s.EndTime.Equal(after(want[1])) {
				t.Errorf("%s lasts from %v to %v, want from %d s to %d s", s.Name, s.StartTime.Sub(sent), s.EndTime.Sub(sent), want[0], want[1])
			}
		}
		w.wantFailedSpan(spans[5], attribute.String("error.type", "late"))
	})
}
