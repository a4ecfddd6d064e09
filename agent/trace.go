package agent

import (
	"cmp"
	"context"
	"net"
	"strconv"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"mailquorum/probes"
)

// startTrace starts a canary's trace and sets c.Trace, which travels in the mail's header.
//
//	canary     ├────────┤              ends with the submission: only an ended span is exported,
//	  connect  ├──┤                    and a page links to the trace while the mail is still awaited
//	  ...         ├──┤
//	  data           ├──┤
//	  transit           ├──────────┤   follows with the outcome, even after a restart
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

// traceTransit adds the outcome of an accepted canary to its trace. A lost canary that arrives
// later gets a second span.
func (r *route) traceTransit(c probes.Canary) {
	if !c.Outcome.HasArrived() && c.Stage < probes.StageTransit {
		return
	}

	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{"traceparent": c.Trace})
	began := trace.WithTimestamp(cmp.Or(c.Accepted, c.Resolved))
	_, span := r.agent.tracer.Start(ctx, probes.StageTransit.String(), began, canaryAttributes(c))

	if span.IsRecording() {
		span.SetAttributes(r.serverAttributes(c.Server)...)
		span.SetAttributes(
			attribute.String("mailquorum.outcome", c.Outcome.String()),
			attribute.Int("mailquorum.hops", len(c.Hops)),
			attribute.StringSlice("mailquorum.altered", c.Altered),
		)
		if c.Outcome != probes.Delivered {
			setSpanError(span, c.Outcome, c.Reply, c.Error)
		}
	}
	span.End(trace.WithTimestamp(c.Resolved))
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
	span.SetStatus(codes.Error, cmp.Or(text, outcome.String()))
	span.SetAttributes(attribute.String("error.type", outcome.String()))
	if reply.Code != 0 {
		span.SetAttributes(
			attribute.Int("mailquorum.reply.code", reply.Code),
			attribute.String("mailquorum.reply.enhanced_code", reply.Enhanced),
		)
	}
}
