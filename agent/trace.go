package agent

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"mailquorum/agent/region"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/probes"
)

// startTrace starts a canary's trace and sets c.Trace, which travels in the mail's header.
//
//	canary     ├────────┤              ends with the submission: only an ended span is exported,
//	  connect  ├──┤                    and a page links to the trace while the mail is still awaited
//	  ...         ├──┤
//	  data           ├──┤
//	  overdue           ├────┤         an error, as soon as the region counts the mail as failed
//	  transit           ├──────────┤   follows with the outcome, even after a restart
//	    hop mx1         ├───────┤      one for each Received field
//	    hop mx2                 ├──┤
func startTrace(tracer trace.Tracer, c *probes.Canary) trace.Span {
	ctx, span := tracer.Start(context.Background(), "canary", trace.WithTimestamp(c.Sent), canaryAttributes(*c))
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	c.Trace = carrier["traceparent"]
	return span
}

// traceSubmission ends the root span. It adds a span for each stage that passed, and one for the
// stage that failed.
func (r *route) traceSubmission(root trace.Span, c probes.Canary, err *probes.Error) {
	defer root.End()
	if !root.IsRecording() {
		return
	}

	server := r.serverAttributes(c.Server)
	root.SetAttributes(server...)
	root.SetAttributes(attribute.String("mailquorum.egress", c.Egress), attribute.String("mailquorum.queue_id", c.QueueID))

	ctx := trace.ContextWithSpan(context.Background(), root)
	at := c.AttemptStart()
	startStage := func(stage probes.Stage) trace.Span {
		_, span := r.agent.tracer.Start(ctx, stage.String(),
			trace.WithTimestamp(at), trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(server...))
		return span
	}

	for _, t := range c.Timings {
		startStage(t.Stage).End(trace.WithTimestamp(at.Add(t.Duration)))
		at = at.Add(t.Duration)
	}
	if err != nil {
		failed := startStage(err.Stage)
		setSpanError(failed, err.Outcome, err.Reply, c.Error)
		setSpanError(root, err.Outcome, err.Reply, c.Error)
		failed.End()
	}
}

// traceOverdue marks the trace of an accepted canary that has not arrived in time. Its root span has been exported by
// then.
func (r *route) traceOverdue(now time.Time, c probes.Canary) {
	_, span := r.agent.tracer.Start(traceOf(c), "overdue",
		trace.WithTimestamp(cmp.Or(c.Accepted, c.Sent)), canaryAttributes(c))
	span.SetStatus(codes.Error, "not arrived")
	span.SetAttributes(attribute.String("error.type", "overdue"))
	span.End(trace.WithTimestamp(now))
}

func traceOf(c probes.Canary) context.Context {
	return propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{"traceparent": c.Trace})
}

// traceTransit adds the outcome of an accepted canary to its trace. A lost canary that arrives
// later gets a second span.
func (r *route) traceTransit(c probes.Canary) {
	if !c.Outcome.HasArrived() && c.Stage < probes.StageTransit {
		return
	}

	began := cmp.Or(c.Accepted, c.Resolved)
	ctx, span := r.agent.tracer.Start(traceOf(c), probes.StageTransit.String(),
		trace.WithTimestamp(began), canaryAttributes(c))
	defer span.End(trace.WithTimestamp(c.Resolved))
	if !span.IsRecording() {
		return
	}

	span.SetAttributes(r.serverAttributes(c.Server)...)
	span.SetAttributes(
		attribute.String("mailquorum.outcome", c.Outcome.Label()),
		attribute.Int("mailquorum.hops", len(c.Hops)),
		attribute.StringSlice("mailquorum.altered", c.Altered),
	)

	// An incident counts mail as late long before its deadline.
	usual := ask(r.agent.state, func(g *region.Region) time.Duration { return g.UsualLatency(r.id) })
	lateAfter := api.DelayedAfter(usual, r.agent.timing)
	isLate := c.HasFailed || c.SetAside == "" && !c.IsContent && c.Latency > lateAfter
	if c.Outcome != probes.Delivered {
		setSpanError(span, c.Outcome, c.Reply, c.Error)
	} else if isLate {
		setSpanError(span, probes.Late, probes.Reply{}, "")
	}
	if c.Outcome.HasArrived() {
		r.traceHops(ctx, c, began)
	}
}

// traceHops adds a span for each Received field, which lasts until the next server had the mail. The spans stay within
// the transit. A server whose clock is wrong gets a span without length, and the time goes to the server before it.
func (r *route) traceHops(ctx context.Context, c probes.Canary, began time.Time) {
	const precision = 2 * time.Second // the fields have whole seconds, and clocks differ a little

	starts := make([]time.Time, len(c.Hops)) // zero: the clock is wrong
	reached := c.Sent
	for i, hop := range c.Hops {
		if !hop.At.Before(reached.Add(-precision)) && !hop.At.After(c.Resolved.Add(precision)) {
			reached = instant.Max(reached, hop.At)
			starts[i] = instant.Min(instant.Max(reached, began), c.Resolved)
		}
	}

	until := c.Resolved
	for i, hop := range slices.Backward(c.Hops) {
		from := cmp.Or(starts[i], until)
		_, span := r.agent.tracer.Start(ctx, strings.TrimSpace("hop "+hop.By),
			trace.WithTimestamp(from), trace.WithAttributes(
				attribute.String("server.address", hop.By),
				attribute.String("mailquorum.queue_id", hop.ID),
				attribute.Bool("mailquorum.clock_is_wrong", starts[i].IsZero()),
			))
		span.End(trace.WithTimestamp(until))
		until = from
	}
}

func canaryAttributes(c probes.Canary) trace.SpanStartOption {
	return trace.WithAttributes(
		attribute.String("mailquorum.canary", c.ID.String()),
		attribute.String("mailquorum.route", c.Route),
		attribute.String("mailquorum.service", c.Service),
		attribute.Bool("mailquorum.confirm", c.Confirm),
	)
}

// serverAttributes names the configured server and the peer that answered, by OpenTelemetry's
// semantic conventions.
func (r *route) serverAttributes(peer string) (out []attribute.KeyValue) {
	graph, _ := probes.GraphServer(r.Submit.Address)
	server := cmp.Or(graph, r.Submit.Address, r.Submit.Domain)
	for prefix, address := range map[string]string{"server": server, "network.peer": peer} {
		if host, port, err := net.SplitHostPort(address); err == nil {
			number, _ := strconv.Atoi(port)
			out = append(out, attribute.String(prefix+".address", host), attribute.Int(prefix+".port", number))
		} else if address != "" {
			out = append(out, attribute.String(prefix+".address", address))
		}
	}
	return out
}

func setSpanError(span trace.Span, outcome probes.Outcome, reply probes.Reply, text string) {
	span.SetStatus(codes.Error, cmp.Or(text, outcome.Label()))
	span.SetAttributes(attribute.String("error.type", outcome.Label()))
	if reply.Code != 0 {
		span.SetAttributes(
			attribute.Int("mailquorum.reply.code", reply.Code),
			attribute.String("mailquorum.reply.enhanced_code", reply.Enhanced),
		)
	}
}
