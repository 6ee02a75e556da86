// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the flag and the OpenTelemetry variables select the collector as the specification
// describes.
func TestCollectorURLs(t *testing.T) {
	t.Parallel()
	const general, signal = "OTEL_EXPORTER_OTLP_ENDPOINT=", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT="
	for _, tt := range []struct{ flag, env, want string }{
		{"", "", ""},
		{"http://c/", "", "http://c/v1/traces"},
		{"http://c/otlp", signal + "http://d", "http://c/otlp/v1/traces http://c/otlp"},
		{"http://c/otlp/v1/traces", "OTEL_TRACES_EXPORTER=none", "http://c/otlp/v1/traces"},
		{"", general + "http://c/otlp/", "http://c/otlp/v1/traces"},
		{"", general + "http://c/v1/traces", "http://c/v1/traces/v1/traces"},
		{"", general + "http://c " + signal + "https://d/spans/", "https://d/spans/"},
		{"", signal + "http://d", "http://d"},
		{"", general + "http://c OTEL_SDK_DISABLED=TRUE", ""},
		{"", general + "http://c OTEL_TRACES_EXPORTER=none", ""},
		{"", general + "http://c OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "error"},
		{"", general + "http://c OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf", "http://c/v1/traces"},
		{"", general + "c:4317", "error"},
	} {
		env := map[string]string{}
		for pair := range strings.FieldsSeq(tt.env) {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		urls, err := collectorURLs(tt.flag, func(name string) string { return env[name] })
		if err != nil {
			urls = append(urls, "error")
		}
		if got := strings.Join(urls, " "); got != tt.want {
			t.Errorf("--trace-to %q with %q: %q, want %q", tt.flag, tt.env, got, tt.want)
		}
	}
}

// Claim: if --trace-to has a path, traces reach a collector that listens at PATH/v1/traces, and
// also one that listens at PATH itself.
func TestTraceTo_WithAPath(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/otlp" + tracesPath, "/otlp"} {
		arrived := make(chan struct{}, 1)
		mux := http.NewServeMux()
		mux.HandleFunc(path, func(http.ResponseWriter, *http.Request) { arrived <- struct{}{} })
		server := httptest.NewServer(mux)
		cfg := cluster.Config{Logger: slog.New(slog.DiscardHandler)}
		end, err := openTraces(t.Context(), server.URL+"/otlp", cmdtest.NoEnv, &cfg)
		if err != nil {
			t.Fatal(err)
		}
		caller, _ := sdktrace.NewTracerProvider().Tracer("caller").Start(t.Context(), "call")
		_, span := cfg.Traces.Tracer("node").Start(caller, "save")
		span.End()
		if err := cfg.Traces.(*sdktrace.TracerProvider).ForceFlush(t.Context()); err != nil || len(arrived) != 1 {
			t.Errorf("a collector at %s got %d requests: %v", path, len(arrived), err)
		}
		end()
		server.Close()
	}
}

// Claim: invalid OpenTelemetry variables disable tracing, but the node still starts.
func TestOpenTraces_StartsDespiteInvalidVariables(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+server.Listener.Addr().String())
	for name, value := range map[string]string{
		"OTEL_EXPORTER_OTLP_CERTIFICATE": authority, "OTEL_BSP_MAX_QUEUE_SIZE": "99999999999999", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE": "-1",
		"OTEL_EXPORTER_OTLP_HEADERS": "Authorization: Bearer secret", "OTEL_EXPORTER_OTLP_TRACES_HEADERS": "key=secret%",
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			var log strings.Builder
			cfg := cluster.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
			end, err := openTraces(t.Context(), "", os.Getenv, &cfg)
			if err != nil {
				t.Fatal(err)
			}
			end()
			if cfg.Traces != nil || !strings.Contains(log.String(), "tracing is disabled") || strings.Contains(log.String(), "secret") {
				t.Errorf("the node has traces, does not warn, or tells a secret: %s", &log)
			}
		})
	}
}

func TestTraceTo_Refuses(t *testing.T) {
	t.Parallel()
	for _, address := range []string{"collector:4318", "ftp://collector", "http://", "%", "me:SECRET@collector:4318", "https://me:SECRET%@collector"} {
		if err := checkTraceTo(address); err == nil || !strings.Contains(err.Error(), "http://127.0.0.1:4318") || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v", address, err)
		}
	}
	if err := checkTraceTo("https://collector.example/otlp/v1/traces"); err != nil {
		t.Error(err)
	}
}
