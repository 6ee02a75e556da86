// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
)

// Claim: a connection that breaks before or during the response is an outage, in which agent.Run
// keeps its agent. This holds with and without the policy.
func TestTransport_BrokenConnectionIsAnOutage(t *testing.T) {
	for name, handler := range map[string]http.HandlerFunc{
		"before the answer": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"in the answer": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = io.WriteString(w, "the beginning")
		},
	} {
		server := httptest.NewServer(handler)
		p, err := call.New(call.Config{Attempts: 1})
		if err != nil {
			t.Fatal(err)
		}
		c := &http.Client{Transport: p.Transport(nil)}
		resp, err := c.Get(server.URL)
		if err == nil {
			_, err = io.ReadAll(resp.Body)
			if err := resp.Body.Close(); err != nil {
				t.Error(err)
			}
			if !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("%s: %v does not say so", name, err)
			}
		}
		if err == nil || !agent.IsTransient(err) {
			t.Errorf("%s: %v would end the agent", name, err)
		}
		server.Close()
	}
}
