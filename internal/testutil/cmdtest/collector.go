// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdtest

import (
	"encoding/hex"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"
)

// Collector is a fake OpenTelemetry collector. It records the ID, parent and name of each span.
type Collector struct {
	Mu  sync.Mutex
	All map[string]Span
}

// Span holds the trace ID, the parent ID and the name of a span.
type Span struct{ Trace, Parent, Name string }

// ServeHTTP implements http.Handler. It records the spans in an export request.
func (s *Collector) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	var sent collector.ExportTraceServiceRequest
	if err != nil || r.URL.Path != "/v1/traces" || proto.Unmarshal(body, &sent) != nil {
		return
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, resource := range sent.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, one := range scope.GetSpans() {
				s.All[hex.EncodeToString(one.GetSpanId())] = Span{hex.EncodeToString(one.GetTraceId()), hex.EncodeToString(one.GetParentSpanId()), one.GetName()}
			}
		}
	}
}

// path returns the names from the root span of a trace to the span with the given name, or nil.
func (s *Collector) path(trace, name string) (names []string) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for id, one := range s.All {
		if one.Trace != trace || one.Name != name {
			continue
		}
		for ; s.All[id].Name != ""; id = s.All[id].Parent {
			names = append(names, s.All[id].Name)
		}
		slices.Reverse(names)
		return names
	}
	return nil
}

// Await waits until a trace has a span with the given name, and checks the names on the path to it.
func (s *Collector) Await(t *testing.T, trace, name string, want ...string) {
	t.Helper()
	for late := time.Now().Add(CommandTimeout); !slices.Equal(s.path(trace, name), want); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(late) {
			t.Fatalf("%s is in %q, want %q", name, s.path(trace, name), want)
		}
	}
}
