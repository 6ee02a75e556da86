// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// probe requests path from the handler, and returns the status code and the status of one agent.
func probe(t *testing.T, path, name string) (code int, s agent.Status) {
	t.Helper()
	w := httptest.NewRecorder()
	agent.HealthHandler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
	var list []agent.Status
	if err := json.Unmarshal(w.Body.Bytes(), &list); err != nil {
		t.Fatal(err)
	}
	for _, found := range list {
		if found.Agent == name {
			s = found
		}
	}
	return w.Code, s
}

// Claim: an overdue step is a problem, a step that waits for a message is not, and an agent that
// has ended is not listed. The test is not parallel, because the handler lists the agents of other
// tests too.
func TestHealthHandler(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		cfg, _ := config("a", func(c *agent.Config[tally]) { c.StepLimit = 200 * time.Millisecond })
		stuck := make(chan struct{})
		stop := start(t, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			if _, err := turn.Message(ctx); err != nil {
				return err
			}
			turn.State.N++
			select {
			case <-stuck:
			case <-ctx.Done():
			}
			return nil
		})
		eventually(t, "it is active", func() bool { _, s := probe(t, "/ready", "a"); return s.State == "active" })
		time.Sleep(300 * time.Millisecond)
		if code, s := probe(t, "/health", "a"); code != http.StatusOK || s.Problem != "" {
			t.Errorf("it waits for a message: %d, %+v", code, s)
		}
		if _, err := c.Send(t.Context(), "a", []byte("work")); err != nil {
			t.Fatal(err)
		}
		eventually(t, "it has a problem", func() bool {
			code, s := probe(t, "/health", "a")
			return code == http.StatusServiceUnavailable && s.Problem != ""
		})
		close(stuck)
		eventually(t, "it has none", func() bool {
			code, s := probe(t, "/health", "a")
			return code == http.StatusOK && s.Steps == 1 && s.Version == aged.Version(1)
		})
		if code, s := probe(t, "/ready", "a"); code != http.StatusOK || s.State != "active" {
			t.Errorf("ready: %d, %+v", code, s)
		}
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		if code, s := probe(t, "/ready", "a"); s.Agent != "" {
			t.Errorf("it has ended: %d, %+v", code, s)
		}
	})
}

// Claim: with active=only, an instance is ready only while it owns its agent. It is not ready while
// it waits, or after it loses the agent while its step continues. The test is not parallel, because
// the handler lists the agents of other tests too.
func TestHealthHandler_ActiveOnly(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const activeOnly = "/ready?active=only"
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c, other := cluster.Client(), instance(t, cluster, "other")
		owner, err := c.Agent("a").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		cfg, _ := config("a")
		deaf := make(chan struct{})
		start(t, c, cfg, func(context.Context, *agent.Turn[tally]) error { <-deaf; return nil })
		eventually(t, "it waits, and is ready to", func() bool { code, s := probe(t, "/ready", "a"); return code == http.StatusOK && s.State == "waiting" })
		if code, _ := probe(t, activeOnly, "a"); code != http.StatusServiceUnavailable {
			t.Errorf("while it waits: %d", code)
		}
		if err := owner.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		eventually(t, "it is active", func() bool { code, s := probe(t, activeOnly, "a"); return code == http.StatusOK && s.State == "active" })

		next := make(chan error, 1)
		go func() {
			_, err := other.Agent("a").Claim(t.Context())
			next <- err
		}()
		eventually(t, "it was taken from it", func() bool { return c.Agent("a").Handover(t.Context(), "other", "") == nil })
		eventually(t, "it knows", func() bool {
			code, s := probe(t, activeOnly, "a")
			return code == http.StatusServiceUnavailable && s.State == "waiting"
		})
		close(deaf)
		if err := <-next; err != nil {
			t.Error(err)
		}
		w := httptest.NewRecorder()
		agent.HealthHandler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/ready?active=false", http.NoBody))
		if w.Code != http.StatusBadRequest {
			t.Errorf("what nobody knows: %d", w.Code)
		}
	})
}
