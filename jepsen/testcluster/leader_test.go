// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// slowLeaders responds for each host, after that host's delay, that the host is the leader.
type slowLeaders map[string]time.Duration

func (s slowLeaders) RoundTrip(r *http.Request) (*http.Response, error) {
	if !async.Sleep(r.Context(), s[r.URL.Host]) {
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("hawser_leader 1\n"))}, nil
}

// Claim: the harness finds a leader that responds slowly, and does not wait for a silent node.
func TestLeader_RespondsSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 3 * time.Second
		nodes := []localcluster.Node{{HTTP: "silent"}, {HTTP: "busy"}}
		r := &Cluster{Cluster: localcluster.NewCluster(localcluster.Config{Nodes: nodes})}
		r.metrics.Transport = slowLeaders{"silent": time.Hour, "busy": delay}
		began := time.Now()
		if got := r.Leader(t.Context()); got != 1 || time.Since(began) != delay {
			t.Errorf("Leader returns %d after %s, want 1 after %s", got, time.Since(began), delay)
		}
	})
}
