// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// exportSpan sends one span with the settings of the environment, and returns the node's log.
func exportSpan(t *testing.T, traceTo string) string {
	t.Helper()
	var log strings.Builder
	cfg := cluster.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	end, err := openTraces(t.Context(), traceTo, os.Getenv, &cfg)
	if err != nil || cfg.Traces == nil {
		t.Fatalf("no traces: %v %s", err, &log)
	}
	caller, _ := sdktrace.NewTracerProvider().Tracer("caller").Start(t.Context(), "call")
	_, span := cfg.Traces.Tracer("node").Start(caller, "save")
	span.End()
	if err := cfg.Traces.(*sdktrace.TracerProvider).ForceFlush(t.Context()); err != nil {
		otel.Handle(err) // OpenTelemetry's batcher reports errors this way
	}
	end()
	return log.String()
}

// Claim: the node sends the URL's user, password and query, and the configured headers, to a
// collector over TLS. These credentials never appear in the log, even if the collector repeats them
// in an error.
func TestCollector_Credentials(t *testing.T) {
	seen := make(chan string, 1)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		text := fmt.Sprintln(r.URL, user, password, r.Header.Get("Api-Key"))
		seen <- text
		http.Error(w, text, http.StatusUnauthorized)
	}))
	defer server.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	address := "https://me:SECRET1@" + server.Listener.Addr().String() + "?key=SECRET%2B2"
	t.Setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", authority)
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "\"api-key=Key%20SECRET3\"\r\n")
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", address+"\n")
	for _, traceTo := range []string{address, ""} {
		log := exportSpan(t, traceTo)
		if !strings.Contains(log, "401") || strings.Contains(log, "SECRET") {
			t.Fatalf("the log lacks the status, or contains a secret: %s", log)
		}
		if got, want := <-seen, "/v1/traces?key=SECRET%2B2 me SECRET1 Key SECRET3\n"; got != want {
			t.Errorf("the collector received %q, want %q", got, want)
		}
	}
}

// Claim: if --trace-to is set and an OTEL_ variable is invalid, the node logs the variable's name
// but not its value, and still sends traces.
func TestCollector_InvalidVariables(t *testing.T) {
	for _, variable := range []string{
		"OTEL_EXPORTER_OTLP_HEADERS=Authorization: Basic SECRET==", "OTEL_EXPORTER_OTLP_HEADERS=Authorization: Bearer SECRET",
		"OTEL_EXPORTER_OTLP_TRACES_HEADERS=a=b,key=SECRET%", "OTEL_EXPORTER_OTLP_TRACES_HEADERS=key=SECRET%0Ax",
		"OTEL_EXPORTER_OTLP_CERTIFICATE=SECRET", "OTEL_EXPORTER_OTLP_TIMEOUT=SECRET",
		"OTEL_BSP_MAX_QUEUE_SIZE=-1", "OTEL_BSP_MAX_QUEUE_SIZE=99999999999999", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE=-1", "OTEL_BSP_SCHEDULE_DELAY=0",
	} {
		t.Run(variable, func(t *testing.T) {
			name, value, _ := strings.Cut(variable, "=")
			t.Setenv(name, value)
			seen := &cmdtest.Collector{All: map[string]cmdtest.Span{}}
			server := httptest.NewServer(seen)
			log := exportSpan(t, server.URL)
			server.Close()
			if len(seen.All) != 1 || !strings.Contains(log, name) || strings.Contains(log, "SECRET") {
				t.Errorf("%d spans arrived, want 1; the log must name the variable without its value: %s", len(seen.All), log)
			}
		})
	}
}
