// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil"
)

// awaitDoctor runs the doctor until it reports exactly the wanted findings. It ignores findings
// about a busy machine.
func awaitDoctor(t *testing.T, c *hawsertest.Cluster, want []string, args ...string) (e examinationView) {
	t.Helper()
	c.Eventually(fmt.Sprint("the doctor finds ", want), func() error {
		got := command(t, nil, append([]string{"doctor", "-o", "json", "--endpoints", c.Endpoint(0), "--patience", "10s"}, args...)...)
		e = decode[examinationView](t, got.stdout)
		e.Findings = slices.DeleteFunc(e.Findings, func(d diagnosis) bool {
			return slices.Contains([]string{"disk-slow", "disk-low", "voters-together"}, d.Name)
		})
		if !slices.Equal(slices.Sorted(slices.Values(findingNames(e.Findings))), want) {
			return fmt.Errorf("it finds %s", got.stdout)
		}
		return nil
	})
	return e
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Claim: a quarantine and an expiring token are reported with their commands, even to a caller with
// few roles, until they are resolved.
func TestDoctor_QuarantineAndTokens(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	ctx, conn, dir := t.Context(), c.Client(), t.TempDir()
	for _, name := range []string{"crew/it's", "other"} {
		noError(t, agent.Quarantine(ctx, conn, name, "me", "spends too much"))
	}
	_, err := agent.WriteRecord(ctx, conn, "other", agent.Record{Last: agent.Decision{Action: "restart"}}) // the quarantine continues
	noError(t, err)
	secret, _, err := conn.Access().CreateToken(ctx, "worker", time.Hour)
	noError(t, err)
	noError(t, conn.Access().Grant(ctx, client.AccessRule{Identity: "worker", Role: "read", Namespace: "default", Prefix: "crew"}))
	worker, admin := filepath.Join(dir, "worker"), filepath.Join(dir, "admin")
	noError(t, os.WriteFile(worker, []byte(secret), 0o600))
	as := func(args ...string) {
		t.Helper()
		if got := command(t, nil, append(args, "--endpoints", c.Endpoint(0), "--timeout", "1m")...); got.code != codeOK {
			t.Fatalf("%v: %+v", args, got)
		}
	}
	as("access", "enable", "--save-token", admin)

	e := awaitDoctor(t, c, []string{"agent-quarantined default/crew/it's", "agent-quarantined default/other", "token-ends worker"}, "--token-file", admin)
	if d := e.Findings[0]; d.Severity != isWarning || !strings.Contains(d.Problem, "spends too much") || d.Do[0] != `hawser agent decisions 'crew/it'\''s'` {
		t.Errorf("the quarantine: %+v", d)
	}
	e = awaitDoctor(t, c, []string{"agent-quarantined default/crew/it's", "rights-missing", "token-ends worker"}, "--token-file", worker)
	if !strings.Contains(strings.Join(e.NotExamined, "\n"), "tokens of other identities") {
		t.Errorf("not examined: %q", e.NotExamined)
	}

	as("agent", "unquarantine", "crew/it's", "--reason", "mended", "--token-file", admin)
	as("token", "create", "worker", "--expires", "90d", "--token-file", admin)
	awaitDoctor(t, c, []string{"agent-quarantined default/other"}, "--token-file", admin)

	as("token", "revoke", "worker", "--token-file", admin)
	if e = awaitDoctor(t, c, []string{"rights-missing"}, "--token-file", worker); !strings.Contains(e.Findings[0].Problem, "revoked") {
		t.Errorf("with a token that was revoked: %+v", e.Findings[0])
	}
}

// Claim: an unknown effect is a problem, even if its agent has no version and is alone in its
// namespace.
func TestDoctor_UnknownEffectWithoutVersion(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	claim, err := c.Client().Agent("buyer").Claim(t.Context(), client.TTL(time.Minute))
	noError(t, err)
	_, err = claim.Effect(t.Context(), "pay", hawser.OnUnknownAsk, func(context.Context, string) ([]byte, error) {
		awaitDoctor(t, c, nil) // the effect is in flight
		return nil, errors.New("connection lost")
	})
	if err == nil {
		t.Fatal("the effect has succeeded")
	}
	noError(t, claim.Release(t.Context()))
	if e := awaitDoctor(t, c, []string{"effect-unknown default/buyer"}); e.Findings[0].Severity != isWarning {
		t.Errorf("%+v", e.Findings[0])
	}
	if got := command(t, nil, "effect", "resolve", "buyer", "pay", "--done", "--reason", "paid", "--endpoints", c.Endpoint(0)); got.code != codeOK {
		t.Fatalf("%+v", got)
	}
	awaitDoctor(t, c, nil)
}

// Claim: an owner that the log records as unhealthy is reported while the leader has no report from
// it.
func TestSurvey_RecordedHealth(t *testing.T) {
	t.Parallel()
	conn := hawsertest.StartCluster(t, 1).Client()
	s := &survey{counts: map[[2]string]int{}}
	for _, state := range []hawser.HealthState{hawser.HealthHealthy, hawser.HealthUnhealthy} {
		hasReport, err := s.checkRecordedHealth(t.Context(), conn, hawser.AgentID{Namespace: "default", Name: state.String()}, hawser.Holder{Health: state})
		if hasReport || err != nil {
			t.Errorf("%v: %v, %v", state, hasReport, err)
		}
	}
	if found := s.findings(); len(found) != 1 || found[0].About != "default/unhealthy" {
		t.Errorf("%+v", found)
	}
}

// Claim: stalled runs and agents are reported after enough time, and finished ones are not. Method:
// give the checks a later time.
func TestSurvey_Standstill(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	ctx, conn := t.Context(), c.Client()
	for name, a := range map[string]struct {
		run     string
		saves   int
		isOwned bool
	}{
		"runs/hangs": {"open", 1, true}, "runs/left": {"open", 1, false}, "runs/done": {"done", 1, false},
		"silent": {"none", habitSaves, true}, "server": {"none", 1, true}, "ended": {"none", habitSaves, false},
	} {
		options := []client.SaveOption{client.Overwrite(), client.Label("run", a.run)}
		if a.isOwned {
			claim, err := conn.Agent(name).Claim(ctx, client.TTL(time.Minute))
			noError(t, err)
			options = append(options, client.WithFence(claim.Fence().Token))
		}
		for range a.saves {
			_, err := conn.Agent(name).Save(ctx, []byte(`{"steps":{"pay":{"result":1},"ask":{"began":"ab"}}}`), options...)
			noError(t, err)
		}
	}
	for name, workflow := range map[string]string{"runs/new-1": "jobs:gone", "runs/new-2": "jobs:gone", "runs/queued": "jobs:known"} {
		_, err := conn.Agent(name).Save(ctx, []byte("{}"), client.Overwrite(), client.Label("run", "open"), client.Label("workflow", workflow))
		noError(t, err)
	}
	_, err := conn.Lock(ctx, "runs/workflows/jobs:known", client.TTL(time.Minute))
	noError(t, err)
	first, err := conn.Agent("runs/hangs").ShowVersion(ctx, 0)
	noError(t, err)
	look := func(now time.Time) (found []string) {
		s := &survey{now: now, counts: map[[2]string]int{}}
		noError(t, s.lookAtOwners(ctx, conn))
		noError(t, s.lookAtWorkers(ctx, conn))
		noError(t, s.lookAtRuns(ctx, conn))
		for _, d := range s.findings() {
			_, steps, _ := strings.Cut(d.Problem, ";")
			found = append(found, d.Severity+" "+d.Name+" "+d.About+steps)
		}
		return found
	}
	if found := look(first.CreatedAt.Add(-time.Hour)); len(found) > 0 {
		t.Errorf("before any time has passed: %q", found)
	}
	want := []string{
		"hint agent-stalled default/silent", `warning run-stalled default/runs/hangs step "ask" has not ended`,
		"hint run-stalled default/runs/left", "hint run-stalled default/runs/queued", "warning worker-missing default/runs/new-1",
	}
	if found := look(first.CreatedAt.Add(time.Hour)); !slices.Equal(found, want) {
		t.Errorf("after an hour: %q, want %q", found, want)
	}
}

// Claim: the doctor names a few agents of each kind, in commands for their namespace, and counts
// the rest.
func TestSurvey_IsBounded(t *testing.T) {
	s := &survey{counts: map[[2]string]int{}}
	for i := range 1000 {
		s.tell(s.about("agent-quarantined", hawser.AgentID{Namespace: "shop", Name: fmt.Sprint("-", i)}, "it is"))
	}
	found := s.findings()
	if last := found[len(found)-1]; len(found) != doctorAgents || !strings.Contains(last.Problem, "995 more") ||
		!strings.HasPrefix(last.Do[1], "hawser agent unquarantine --reason TEXT --namespace shop -- -4   # ") {
		t.Errorf("%d findings, the last is %+v", len(found), last)
	}
}

// Claim: when the timeout expires, each check reports that it is incomplete.
func TestSurvey_SaysWhatItHadNoTimeFor(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	c.Freeze(0)
	defer c.Mend()
	s := &survey{cfg: client.Config{Endpoints: []string{c.Endpoint(0)}}, patience: 10 * time.Millisecond}
	s.lookAtAgents(t.Context(), []string{"a", "b"})
	if n := strings.Count(strings.Join(s.missed, "\n"), "no time for all"); n != len(agentChecks) || s.incomplete != isWarning {
		t.Errorf("not examined: %q", s.missed)
	}
}

// Claim: an agent that saves continuously is reported. Method: many writers, so that even a slow
// disk reaches the rate.
func TestDoctor_AgentSavesOften(t *testing.T) {
	testutil.Long(t)
	c := hawsertest.StartCluster(t, 1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	const writers = 32
	done := make(chan struct{}, writers)
	for w := range writers {
		go func() {
			for i := 0; async.Sleep(ctx, 100*time.Millisecond); i++ {
				_, _ = c.Client().Agent("loop").Save(ctx, fmt.Append(nil, w, " ", i), client.Overwrite()) // if saves fail, the doctor misses the finding and the test fails
			}
			done <- struct{}{}
		}()
	}
	awaitDoctor(t, c, []string{"agent-saves-often default/loop"})
	stop()
	for range writers {
		<-done
	}
	awaitDoctor(t, c, nil)
}

// Claim: scheduled archives count, with or without --backups.
func TestDoctor_ScheduledArchives(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	dir := t.TempDir()
	c := hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.Backup = cluster.Backup{To: backupstore.Directory(dir), Every: time.Minute}
	}))
	for _, args := range [][]string{{"--backups", dir}, nil} {
		e := awaitDoctor(t, c, nil, args...)
		if e.BackupEvery != "1m" || strings.Contains(strings.Join(e.NotExamined, " "), "archives") {
			t.Errorf("%v: %+v", args, e)
		}
	}
}

// Claim: only the node with a different secret is reported, with the cause. The finding disappears
// once the node has the right secret.
func TestDoctor_SecretDiffers(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3)
	id, right, wrong := c.Node(2).ID(), c.Config(2).SecretFile, filepath.Join(t.TempDir(), "secret")
	noError(t, os.WriteFile(wrong, []byte(peer.NewSecret()), 0o600))
	c.Stop(2)
	c.Configure(2, func(cfg *cluster.Config) { cfg.SecretFile = wrong })
	c.StartNode(2)
	all := []string{"--endpoints", strings.Join([]string{c.Endpoint(0), c.Endpoint(1), c.Endpoint(2)}, ",")}
	awaitDoctor(t, c, []string{"no-voter-to-spare", "secrets-differ " + id}, all...)
	c.Stop(2)
	c.Configure(2, func(cfg *cluster.Config) { cfg.SecretFile = right })
	c.Restart(2)
	awaitDoctor(t, c, nil, all...)
}
