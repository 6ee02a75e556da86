// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: an agent can be quarantined and released manually, each with a reason, and its events list
// both.
func TestProcesses_Quarantine(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	if out := f.Want(t, 0, "", "agent", "events", "a", "-o", "json").Stdout; strings.TrimSpace(out) != "[]" {
		t.Errorf("events of one that nothing was decided about: %s", out)
	}
	f.Want(t, 2, "", "agent", "quarantine", "a")
	if got := f.Want(t, 2, "", "agent", "quarantine", "a/", "--reason", "wild").Stderr; !strings.Contains(got, `"a/"`) {
		t.Errorf("got the error %q, want the name as it was typed", got)
	}
	f.Want(t, 1, "", "agent", "unquarantine", "a", "--reason", "it is not in there")
	if told := f.Want(t, 0, "", "agent", "quarantine", "a", "--reason", "spends too much").Stderr; !strings.Contains(told, `"a" is in quarantine`) {
		t.Errorf("quarantine says %q", told)
	}
	f.Want(t, 0, "", "agent", "unquarantine", "a", "--reason", "fixed")
	f.Want(t, 2, "", "agent", "events", "a", "--limit", "0")
	if out := f.Want(t, 0, "", "agent", "events", "a").Stdout; !strings.Contains(out, "quarantine") || !strings.Contains(out, "spends too much") {
		t.Errorf("events: %s", out)
	}
	events := cmdtest.Decode[[]agent.Record](t, f.Want(t, 0, "", "agent", "events", "a", "-o", "json").Stdout)
	if len(events) != 2 || events[0].Quarantined || events[0].Last.Action != "release" || !events[1].Quarantined || events[1].Last.By == "" {
		t.Errorf("events: %+v", events)
	}
}

// Claim: any node reports the health of instances, their results and the anomalies of agents, as a
// table and as JSON. A query without matches returns an empty list.
func TestProcesses_Health(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	f.InProcess = commandReading
	for _, command := range []string{"health", "anomalies"} {
		if out := f.Want(t, 0, "", "agent", command, "-o", "json").Stdout; strings.TrimSpace(out) != "[]" {
			t.Errorf("%s of nobody: %s", command, out)
		}
	}
	f.Want(t, 2, "", "agent", "health", "--results")
	c, err := client.Dial(client.Config{Endpoints: f.Endpoints(), Instance: "worker"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	cfg := agent.Config[struct{ N int }]{Name: "crew/a", Report: func(r *hawser.HealthReport) {
		r.Problem, r.Took, r.Metrics = "out of tokens", 1500*time.Millisecond, []hawser.Metric{{Name: "tokens", Value: 7}}
		r.Observed, r.Odd, r.LastOdd, r.WaitsFor = 100, 12, "latency", "the bank"
	}}
	go func() {
		done <- agent.Run(ctx, c, cfg, func(ctx context.Context, _ *agent.Turn[struct{ N int }]) error {
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
			}
			return nil
		})
	}()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	var found []jsonview.Health
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		found = cmdtest.Decode[[]jsonview.Health](t, f.Want(t, 0, "", "agent", "health", "crew", "-o", "json").Stdout)
		if len(found) == 1 && found[0].State == hawser.HealthUnhealthy && found[0].Steps > 30 {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("%+v", found)
		}
	}
	if h := found[0]; h.Agent != "default/crew/a" || h.Instance != "worker" || h.Role != "owner" || h.Problem != "out of tokens" || h.TookMS != 1500 ||
		h.Metrics["tokens"] != 7 || h.Anomalies == nil || h.Anomalies.Odd != 12 || len(h.Reasons) == 0 || h.WaitsFor != "the bank" || len(h.Results) != 0 {
		t.Errorf("%+v", h)
	}
	out := f.Want(t, 0, "", "agent", "health").Stdout
	if strings.Contains(out, "ms ago") {
		t.Errorf("ages are not in whole seconds:\n%s", out)
	}
	if !strings.Contains(out, "unhealthy") || !strings.Contains(out, "failures in a row: out of tokens; ") || !strings.Contains(out, "; waits for the bank") {
		t.Errorf("health: %s", out)
	}
	if out := f.Want(t, 0, "", "agent", "health", "crew/a", "--results").Stdout; strings.Count(out, "out of tokens") < 3 {
		t.Errorf("results: %s", out)
	}
	detectors := map[string]string{}
	for _, a := range cmdtest.Decode[[]cmdutil.AnomalyView](t, f.Want(t, 0, "", "agent", "anomalies", "-o", "json").Stdout) {
		detectors[a.Detector] = a.What
	}
	if want := "12 of 100 metric vectors were recently anomalous, most recently: latency"; detectors["metrics"] != want || !strings.Contains(detectors["loop"], "repeat the same 1 states") {
		t.Errorf("anomalies: %q", detectors)
	}
	if out := f.Want(t, 0, "", "agent", "claims").Stdout; !strings.Contains(out, "unhealthy") {
		t.Errorf("claims: %s", out)
	}
}

// Claim: with --restart on-failure, once the command succeeds, all processes that wait for its
// agent exit without running their commands. A process that starts later runs the command again,
// unless it has --once.
func TestAgentRun_EndsForAll(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	dir := t.TempDir()
	runs, end := filepath.Join(dir, "runs"), filepath.Join(dir, "end")
	script := `echo run >> ` + runs + `; until [ -e ` + end + ` ]; do sleep 0.05; done`
	args := []string{"agent", "run", "a", "--restart", "on-failure", "--", "sh", "-c", script}
	done := make(chan struct{})
	for range 3 {
		go func() {
			defer func() { done <- struct{}{} }()
			f.Want(t, 0, "", args...)
		}()
	}
	c := f.Dial(t, "observer")
	for waiting := 0; waiting < 2; time.Sleep(20 * time.Millisecond) {
		if h, err := c.Agent("a").Owner(t.Context()); err == nil && len(h.Holders) == 1 {
			waiting = h.Waiting
		}
	}
	if err := os.WriteFile(end, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		<-done
	}
	want := func(n int, when string) {
		t.Helper()
		if text, err := os.ReadFile(runs); err != nil || strings.Count(string(text), "run") != n {
			t.Errorf("%s the command has run %d times, want %d: %v", when, strings.Count(string(text), "run"), n, err)
		}
	}
	want(1, "in three processes")
	f.Want(t, 0, "", append([]string{"agent", "run", "a", "--once"}, args[3:]...)...)
	want(1, "with --once")
	f.Want(t, 0, "", args...)
	want(2, "started later")
	f.Want(t, 2, "", "agent", "run", "a", "--once", "--", "true")
}

// Claim: a reason in another encoding is rejected instead of being stored corrupted.
func TestReason_IsUTF8(t *testing.T) {
	var out strings.Builder
	args := []string{"hawser", "agent", "quarantine", "a", "--reason", "J\xf6rg", "--endpoints", "127.0.0.1:0", "--timeout", "1ms"}
	if code := run(t.Context(), args, strings.NewReader(""), &out, &out, func(string) string { return "" }); code != cmdutil.ExitUsage || !strings.Contains(out.String(), "not valid UTF-8") {
		t.Errorf("code %d: %s", code, &out)
	}
}
