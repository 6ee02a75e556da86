// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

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
	"github.com/hawserdb/hawser/internal/config"
)

const (
	// flushTraces is how long a node that stops waits for the collector.
	flushTraces = 2 * time.Second
	// tracesPath is where a collector takes traces, below its address.
	tracesPath = "/v1/traces"
	// complainAgain is how long errors of the collector are not repeated in the log.
	complainAgain = time.Minute
)

// checkTraceTo returns an error unless address is that of a collector, or empty.
func checkTraceTo(address string) error {
	u, err := url.Parse(address)
	if address != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "") {
		return usageErrorf("--%s is not the address of a collector, such as http://127.0.0.1:4318", flagTraceTo) // the value may contain a key
	}
	return nil
}

// collectorURLs returns where traces go, by --trace-to or else by the variables of OpenTelemetry; none
// for nowhere. The second URL is for a collector that does not know the first.
func collectorURLs(traceTo string, getenv func(string) string) ([]string, error) {
	said := func(name string) string { return config.Clean(getenv("OTEL_" + name)) }
	base := traceTo
	if traceTo == "" {
		exact, exporters := said("EXPORTER_OTLP_TRACES_ENDPOINT"), strings.ToLower(cmp.Or(said("TRACES_EXPORTER"), "otlp"))
		base = cmp.Or(exact, said("EXPORTER_OTLP_ENDPOINT"))
		switch {
		case base == "" || strings.EqualFold(said("SDK_DISABLED"), "true") || !strings.Contains(exporters, "otlp"):
			return nil, nil
		case strings.EqualFold(cmp.Or(said("EXPORTER_OTLP_TRACES_PROTOCOL"), said("EXPORTER_OTLP_PROTOCOL")), "grpc"):
			return nil, errors.New("OTEL_EXPORTER_OTLP_PROTOCOL asks for grpc, and a node sends http/protobuf; name the collector's HTTP port with --" + flagTraceTo)
		case checkTraceTo(base) != nil:
			return nil, errors.New("OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is not the address of a collector, such as http://127.0.0.1:4318")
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
	if traceTo != "" && path != "" { // the flag may also name the whole URL
		return []string{u.String(), traceTo}, nil
	}
	return []string{u.String()}, nil
}

// exporters sends spans by the first exporter whose URL the collector knows. The batcher makes one call at a time.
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
		if errs = append(errs, err); !strings.Contains(err.Error(), ": 40") { // the error has the status only as text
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

// openTraces has the node send its part of traces to its collector, if it has one, until end is
// called. A collector that is away costs those traces, and nothing else.
func openTraces(ctx context.Context, traceTo string, getenv func(string) string, cfg *cluster.Config) (end func(), err error) {
	urls, err := collectorURLs(traceTo, getenv)
	end = func() {}
	if len(urls) > 0 {
		end, err = exportTraces(ctx, urls, traceTo != "", getenv, cfg)
	}
	if err != nil && traceTo == "" { // the variables may be meant for other programs
		cfg.Logger.Warn("the node sends no traces", "error", err)
		return func() {}, nil
	}
	return end, err
}

// exportTraces gives cfg a provider that sends traces to the first of urls that accepts them, until end
// is called. An invalid OTEL_ variable is an error, or only a warning if isRequired is true.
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
		cfg.Logger.Warn("the node ignores invalid settings for traces", "error", err)
	}
	otel.SetLogger(logr.Discard()) // it would print invalid values
	otel.SetErrorHandler(&complainer{log: cfg.Logger.With("component", "traces"), redact: config.redact})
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
		sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.NeverSample())), // the caller decides
		sdktrace.WithResource(named))
	cfg.Traces = provider
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTraces)
		defer cancel()
		_ = provider.Shutdown(ctx) // whoever wants to know has read the log
	}, nil
}

// complainer logs errors of the collector, one a minute.
type complainer struct {
	log    *slog.Logger
	redact func(string) string

	mu   sync.Mutex
	last time.Time // when it did so
}

// Handle implements otel.ErrorHandler.
func (c *complainer) Handle(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.last) >= complainAgain {
		c.last = time.Now()
		c.log.Warn("traces are lost", "error", c.redact(err.Error()))
	}
}
