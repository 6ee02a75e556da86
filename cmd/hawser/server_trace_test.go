// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/hex"
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/tracing"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// spans is a fake collector. It records the ID, parent and name of each span.
type spans struct {
	mu  sync.Mutex
	all map[string]span
}

type span struct{ trace, parent, name string }

// ServeHTTP implements http.Handler, as a collector does.
func (s *spans) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	var sent collector.ExportTraceServiceRequest
	if err != nil || r.URL.Path != tracesPath || proto.Unmarshal(body, &sent) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, resource := range sent.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, one := range scope.GetSpans() {
				s.all[hex.EncodeToString(one.GetSpanId())] = span{hex.EncodeToString(one.GetTraceId()), hex.EncodeToString(one.GetParentSpanId()), one.GetName()}
			}
		}
	}
}

// path returns the names from the root span of a trace to the span with the given name, or nil.
func (s *spans) path(trace, name string) (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, one := range s.all {
		if one.trace != trace || one.name != name {
			continue
		}
		for ; s.all[id].name != ""; id = s.all[id].parent {
			names = append(names, s.all[id].name)
		}
		slices.Reverse(names)
		return names
	}
	return nil
}

func (s *spans) await(t *testing.T, trace, name string, want ...string) {
	t.Helper()
	for late := time.Now().Add(commandLimit); !slices.Equal(s.path(trace, name), want); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(late) {
			t.Fatalf("%s is in %q, want %q", name, s.path(trace, name), want)
		}
	}
}

// Claim: one trace leads from the client through the called node and the leader to the engine, also
// for multiplexed calls and for HTTP. Untraced calls send no spans.
func TestTraces_LeadToTheEngine(t *testing.T) {
	t.Parallel()
	seen := &spans{all: map[string]span{}}
	server := httptest.NewServer(seen)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 2)
	if err != nil {
		t.Fatal(err)
	}
	f := startFleetOf(t, dir, plan, nil, "--trace-to", server.URL)
	follower := f.Nodes()[1-f.leader(t)]

	recorded := tracetest.NewInMemoryExporter()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(recorded))
	c, err := client.Dial(client.Config{Endpoints: []string{follower.Client}, OnlyEndpoints: true, DialOptions: tracing.DialOptions(provider)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err := c.Agent("quiet").Save(t.Context(), []byte("0")); err != nil { // opens the stream
		t.Fatal(err)
	}
	const save = "hawser.v1.State/Save"
	var traces []string
	for _, state := range []string{"1", "2"} {
		recorded.Reset()
		ctx, turn := provider.Tracer("test").Start(t.Context(), "a turn of an agent")
		if _, err := c.Agent("a").Save(ctx, []byte(state), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
		turn.End()
		traces = append(traces, turn.SpanContext().TraceID().String())
		if sent := recorded.GetSpans(); len(sent) != 2 || sent[0].Name != save || sent[0].Parent.SpanID() != turn.SpanContext().SpanID() {
			t.Errorf("the client has recorded %v", sent)
		}
	}

	const trace = "0af7651916cd43dd8448eb211c80319c"
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+follower.HTTP+"/v1/state/web", strings.NewReader("3"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Traceparent", "00-"+trace+"-b7ad6b7169203331-01")
	resp, err := http.DefaultClient.Do(req)
	if err != nil || resp.StatusCode >= 300 {
		t.Fatal(resp, err)
	}
	_ = resp.Body.Close()
	for _, trace := range traces {
		for _, stage := range []string{"queue", "log and commit", "apply"} {
			// The spans of the node, its call to the leader, and the leader. The client's span is
			// not exported.
			seen.await(t, trace, stage, save, save, save, stage)
		}
	}
	seen.await(t, trace, "apply", save, save, save, save, "apply") // the first span is the HTTP API's call to its node
	seen.mu.Lock()
	defer seen.mu.Unlock()
	for _, one := range seen.all {
		if one.parent == "" {
			t.Errorf("%+v belongs to no caller", one)
		}
	}
}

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

// Claim: traces reach a collector below the path of --trace-to, and also a collector at exactly
// that path.
func TestTraceTo_WithAPath(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/otlp" + tracesPath, "/otlp"} {
		arrived := make(chan struct{}, 1)
		mux := http.NewServeMux()
		mux.HandleFunc(path, func(http.ResponseWriter, *http.Request) { arrived <- struct{}{} })
		server := httptest.NewServer(mux)
		cfg := cluster.Config{Logger: slog.New(slog.DiscardHandler)}
		end, err := openTraces(t.Context(), server.URL+"/otlp", noEnvironment, &cfg)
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

// Claim: unusable OpenTelemetry variables disable tracing, but do not prevent the start.
func TestOpenTraces_StartsDespiteOddVariables(t *testing.T) {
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
			if cfg.Traces != nil || !strings.Contains(log.String(), "sends no traces") || strings.Contains(log.String(), "secret") {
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
