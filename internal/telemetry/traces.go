package telemetry

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// StartTracing returns a node's tracer provider. It exports spans over OTLP/HTTP if the standard
// environment variables name an endpoint. Otherwise it only generates ids, for the canaries'
// traceparent header. flush sends the last spans and shuts down; it blocks for up to 5 s.
func StartTracing(
	ctx context.Context, node, region, version string, log *slog.Logger,
) (_ *sdktrace.TracerProvider, flush func(), err error) {
	res := resource.NewSchemaless(
		attribute.String("service.name", "mailquorum"),
		attribute.String("service.instance.id", node),
		attribute.String("service.version", version),
		attribute.String("mailquorum.region", region),
	)

	opts := []sdktrace.TracerProviderOption{sdktrace.WithResource(res)}
	if tracesWanted() {
		exp, err := otlptracehttp.New(ctx)
		if err != nil {
			return nil, nil, fmt.Errorf("setting up the OTLP exporter: %w", err)
		}
		opts = append(opts, sdktrace.WithBatcher(exp))
	} else {
		opts = append(opts, sdktrace.WithSampler(sdktrace.NeverSample()))
	}

	provider := sdktrace.NewTracerProvider(opts...)
	flush = func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := provider.Shutdown(ctx); err != nil {
			log.Warn("cannot send the last traces", "err", err)
		}
	}
	return provider, flush, nil
}

// tracesWanted also checks OTEL_SDK_DISABLED, which the Go SDK ignores.
func tracesWanted() bool {
	if strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || os.Getenv("OTEL_TRACES_EXPORTER") == "none" {
		return false
	}
	return os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") != "" || os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") != ""
}
