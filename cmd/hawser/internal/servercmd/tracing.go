// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
)

const (
	// traceFlushTimeout limits the time that a stopping node waits for the collector.
	traceFlushTimeout = 2 * time.Second
	// tracesPath is the path for traces, relative to the collector's base URL.
	tracesPath = "/v1/traces"
	// errorLogInterval is the minimum time between two logged errors of the collector.
	errorLogInterval = time.Minute
)

// checkTraceTo returns an error unless address is empty or an HTTP or HTTPS URL.
func checkTraceTo(address string) error {
	u, err := url.Parse(address)
	if address != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "") {
		return cmdutil.UsageErrorf("--%s must be the URL of a collector, such as http://127.0.0.1:4318", flagTraceTo) // omit the value, which may contain an API key
	}
	return nil
}

// collectorURLs returns the URLs for traces, from --trace-to or else from the OpenTelemetry
// variables. An empty result disables tracing. A second URL is a fallback for a collector that
// rejects the first.
func collectorURLs(traceTo string, getenv func(string) string) ([]string, error) {
	otelVar := func(name string) string { return config.Clean(getenv("OTEL_" + name)) }
	base := traceTo
	if traceTo == "" {
		exact, exporters := otelVar("EXPORTER_OTLP_TRACES_ENDPOINT"), strings.ToLower(cmp.Or(otelVar("TRACES_EXPORTER"), "otlp"))
		base = cmp.Or(exact, otelVar("EXPORTER_OTLP_ENDPOINT"))
		switch {
		case base == "" || strings.EqualFold(otelVar("SDK_DISABLED"), "true") || !strings.Contains(exporters, "otlp"):
			return nil, nil
		case strings.EqualFold(cmp.Or(otelVar("EXPORTER_OTLP_TRACES_PROTOCOL"), otelVar("EXPORTER_OTLP_PROTOCOL")), "grpc"):
			return nil, errors.New("OTEL_EXPORTER_OTLP_PROTOCOL is grpc, but nodes support only http/protobuf; specify the collector's HTTP URL with --" + flagTraceTo)
		case checkTraceTo(base) != nil:
			return nil, errors.New("OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_TRACES_ENDPOINT must be the URL of a collector, such as http://127.0.0.1:4318")
		case exact != "":
			return []string{exact}, nil
		}
	}
	u, err := url.Parse(base)
	if err != nil {
		return nil, checkTraceTo(base)
	}
	path := strings.TrimSuffix(u.Path, "/")
	if traceTo != "" && strings.HasSuffix(path, tracesPath) {
		return []string{traceTo}, nil
	}
	u.Path = path + tracesPath
	if traceTo != "" && path != "" { // --trace-to may be a base URL or a complete URL, so try both
		return []string{u.String(), traceTo}, nil
	}
	return []string{u.String()}, nil
}

// exporters is a SpanExporter that holds one exporter per candidate URL, and tries each until the
// collector accepts the spans. It needs no lock, because OpenTelemetry's batcher makes one call at
// a time.
type exporters []sdktrace.SpanExporter

// ExportSpans implements sdktrace.SpanExporter.
func (e exporters) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	var errs []error
	for i, exporter := range e {
		err := exporter.ExportSpans(ctx, spans)
		if err == nil {
			e[0], e[i] = e[i], e[0]
			return nil
		}
		if errs = append(errs, err); !strings.Contains(err.Error(), ": 40") { // try the next URL only after an HTTP status from 400 to 409, which the error contains only as text
			break
		}
	}
	return errors.Join(errs...)
}

// Shutdown implements sdktrace.SpanExporter.
func (e exporters) Shutdown(ctx context.Context) error {
	var errs []error
	for _, exporter := range e {
		errs = append(errs, exporter.Shutdown(ctx))
	}
	return errors.Join(errs...)
}

// openTraces makes the node export spans to its collector, if it has one, until end is called. If
// the collector is unavailable, only the spans are lost.
func openTraces(ctx context.Context, traceTo string, getenv func(string) string, cfg *cluster.Config) (end func(), err error) {
	urls, err := collectorURLs(traceTo, getenv)
	end = func() {}
	if len(urls) > 0 {
		end, err = exportTraces(ctx, urls, traceTo != "", getenv, cfg)
	}
	if err != nil && traceTo == "" { // only warn, because the OTEL_ variables may be meant for other programs
		cfg.Logger.Warn("tracing is disabled", "error", err)
		return func() {}, nil
	}
	return end, err
}

// exportTraces sets a trace provider in cfg. Until end is called, the provider sends traces to the
// first URL in urls that accepts them. If isRequired is true, an invalid OTEL_ variable causes only
// a warning. Otherwise it is an error.
func exportTraces(ctx context.Context, urls []string, isRequired bool, getenv func(string) string, cfg *cluster.Config) (end func(), err error) {
	address, err := url.Parse(urls[0])
	if err != nil {
		return nil, checkTraceTo(urls[0])
	}
	config, err := newCollectorConfig(address, getenv)
	if err != nil {
		if !isRequired {
			return nil, err
		}
		cfg.Logger.Warn("ignoring invalid trace settings", "error", err)
	}
	otel.SetLogger(logr.Discard()) // OpenTelemetry's logger would print invalid values
	otel.SetErrorHandler(&traceErrorLogger{log: cfg.Logger.With("component", "traces"), redact: config.redact})
	all := make(exporters, len(urls))
	for i, u := range urls {
		all[i], err = otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(u), otlptracehttp.WithHeaders(config.headers), otlptracehttp.WithHTTPClient(config.client))
		if err != nil {
			return nil, err
		}
	}
	own := resource.NewSchemaless(
		attribute.String("service.name", "hawser"), attribute.String("service.instance.id", cfg.Name), attribute.String("service.version", cfg.Version))
	named, err := resource.Merge(own, resource.Environment())
	if err != nil {
		return nil, err
	}
	provider := sdktrace.NewTracerProvider(
		sdktrace.WithBatcher(all, config.batch...),
		sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.NeverSample())), // trace a call only if its caller traces it
		sdktrace.WithResource(named))
	cfg.Traces = provider
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), traceFlushTimeout)
		defer cancel()
		_ = provider.Shutdown(ctx) // the error handler has logged any failure
	}, nil
}

// traceErrorLogger logs errors of the collector, at most one per minute.
type traceErrorLogger struct {
	log    *slog.Logger
	redact func(string) string

	mu   sync.Mutex
	last time.Time // time of the last logged error
}

// Handle implements otel.ErrorHandler.
func (c *traceErrorLogger) Handle(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.last) >= errorLogInterval {
		c.last = time.Now()
		c.log.Warn("failed to export traces", "error", c.redact(err.Error()))
	}
}
