// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hawserdb/hawser"
)

// Claim: a node redacts the secrets in each report, because released clients send error texts unredacted.
func TestManager_HidesSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a")
		for _, user := range []string{"me", "me", "you"} {
			r := report("a", strings.Repeat("pwd=ab ", hawser.MaxProblem/7))
			r.WaitsFor, r.Warnings = "https://"+user+":hunter22@example.test is down", []string{"password=" + user}
			m.Queue([]Report{r})
			m.AwaitQueued(t.Context())
			got := m.Agent(agentOf("a"))[0].Report
			if got.WaitsFor != "https://[hidden]@example.test is down" || got.Warnings[0] != "password=[hidden]" {
				t.Errorf("got %q and %q", got.WaitsFor, got.Warnings)
			}
			if strings.Contains(got.Problem, "ab") || len(got.Problem) > hawser.MaxProblem {
				t.Errorf("got %q", got.Problem)
			}
		}
	})
}

// Claim: a renewal queues its reports while the recording is blocked, and the queue has a limit.
func TestManager_QueueDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a")
		opens := make(chan struct{})
		m.cfg.View = func() (View, error) {
			<-opens
			return f, nil
		}
		for step := range uint64(2 * maxBacklog / reportSize) {
			r := report("a", "")
			r.Steps = step + 1
			m.Queue([]Report{r})
		}
		close(opens)
		m.AwaitQueued(t.Context())
		if got := m.Agent(agentOf("a"))[0].Report.Steps; got != maxBacklog/reportSize {
			t.Errorf("the last recorded report is number %d, want %d", got, maxBacklog/reportSize)
		}
	})
}
