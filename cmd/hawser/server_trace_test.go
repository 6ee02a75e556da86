// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/tracing"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// Claim: one trace leads from the client through the called node and the leader to the engine, also
// for multiplexed calls and for HTTP. Untraced calls send no spans.
func TestTraces_LeadToTheEngine(t *testing.T) {
	t.Parallel()
	seen := &cmdtest.Collector{All: map[string]cmdtest.Span{}}
	server := httptest.NewServer(seen)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 2)
	if err != nil {
		t.Fatal(err)
	}
	f := startClusterWith(t, dir, plan, nil, "--trace-to", server.URL)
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
			seen.Await(t, trace, stage, save, save, save, stage)
		}
	}
	seen.Await(t, trace, "apply", save, save, save, save, "apply") // the first span is the HTTP API's call to its node
	seen.Mu.Lock()
	defer seen.Mu.Unlock()
	for _, one := range seen.All {
		if one.Parent == "" {
			t.Errorf("%+v belongs to no caller", one)
		}
	}
}
