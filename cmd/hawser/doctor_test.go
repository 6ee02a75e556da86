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
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/doctorcmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: given only a healthy node's address, the doctor reports a dead node and a hung node. Those
// two nodes do not delay the report about the healthy node. If no node responds, the doctor exits
// with a different code.
func TestDoctor_DeadAndHungNodes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3)
	ids := []string{c.Node(0).ID(), c.Node(1).ID(), c.Node(2).ID()}
	doctor := func(args ...string) (cmdtest.Result, doctorcmd.ReportView) {
		got := command(t, nil, append([]string{"doctor", "-o", "json", "--endpoints", c.Endpoint(0)}, args...)...)
		return got, cmdtest.Decode[doctorcmd.ReportView](t, got.Stdout)
	}
	var got cmdtest.Result
	var e doctorcmd.ReportView
	c.Eventually("the doctor finds nothing wrong", func() error {
		if got, e = doctor(); got.Code != cmdutil.ExitOK || len(e.Nodes) != 3 || !slices.Equal(findingNames(e.Findings), []string{"voters-together"}) {
			return errors.New(got.Stdout)
		}
		return nil
	})

	c.Kill(1)
	c.Freeze(2)
	c.Eventually("the doctor names both, and the third answers", func() error {
		got, e = doctor()
		if got.Code != cmdutil.ExitFailure || len(e.Nodes) != 3 || !slices.Contains(findingNames(e.Findings), "majority-lost") {
			return errors.New(got.Stdout)
		}
		for i, id := range ids {
			told := slices.ContainsFunc(e.Findings, func(d doctorcmd.Finding) bool {
				return (d.Name == "no-answer" || d.Name == "member-silent") && d.About == id && len(d.Do) > 0 && d.Follows != ""
			})
			if told != (i > 0) {
				return errors.New(got.Stdout)
			}
		}
		return nil
	})

	c.Kill(0)
	if got, _ = doctor(); got.Code != cmdutil.ExitUnavailable || strings.Contains(got.Stdout, "Clients use") {
		t.Errorf("no node answers: code %d, %s", got.Code, got.Stdout)
	}
}

// Claim: if all three nodes are killed and only two restart, the doctor and "cluster status" name
// the missing voter, although no node knows its client address.
func TestDoctor_VoterDownAfterRestart(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3)
	down := c.Node(2).ID()
	for i := range 3 {
		c.Kill(i)
	}
	c.StartNode(0)
	c.StartNode(1)
	c.AwaitReady(0)
	c.AwaitReady(1)
	got := command(t, nil, "doctor", "--endpoints", c.Endpoint(0), "--patience", "30s")
	if got.Code != cmdutil.ExitFailure || !strings.HasPrefix(got.Stdout, "2 of 3 nodes answer") || !strings.Contains(got.Stdout, "("+down+")") {
		t.Errorf("code %d: %s", got.Code, got.Stdout)
	}
	if got = command(t, nil, "cluster", "status", "--endpoints", c.Endpoint(0)); !strings.Contains(got.Stdout, "note: "+down+" did not report its status") {
		t.Errorf("status: %s", got.Stdout)
	}
}

// Claim: an invalid --backup-every is a usage error.
func TestDoctor_InvalidBackupInterval(t *testing.T) {
	want(t, cmdutil.ExitUsage, "must be a duration", "doctor", "--"+cmdutil.FlagBackupEvery, "often")
}

// Claim: the doctor finds encrypted archives if it has their key. Without the key, the doctor
// reports that the key is missing, instead of reporting that the backup is too old.
func TestDoctor_EncryptedBackups(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	dir, key := t.TempDir(), filepath.Join(t.TempDir(), "key")
	for _, args := range [][]string{
		{"secret", "generate", "-f", key},
		{"snapshot", "save", filepath.Join(dir, "now.hawser"), "--all-namespaces", "--endpoints", c.Endpoint(0), "--encryption-key-file", key},
	} {
		if got := command(t, nil, args...); got.Code != cmdutil.ExitOK {
			t.Fatal(got.Stderr)
		}
	}
	for _, test := range []struct {
		args   []string
		locked bool
	}{{nil, true}, {[]string{"--encryption-key-file", key}, false}} {
		got := command(t, nil, append([]string{"doctor", "-o", "json", "--endpoints", c.Endpoint(0), "--backups", dir}, test.args...)...)
		e := cmdtest.Decode[doctorcmd.ReportView](t, got.Stdout)
		// Search the list of skipped checks, because on a busy machine it may also contain checks
		// that timed out.
		locked := slices.ContainsFunc(e.NotExamined, func(what string) bool { return strings.Contains(what, "--encryption-key-file") })
		if slices.Contains(findingNames(e.Findings), "backup-old") || locked != test.locked {
			t.Errorf("%v: found %v, not examined: %q", test.args, findingNames(e.Findings), e.NotExamined)
		}
	}
}

// Claim: if a local file is missing, the doctor reports that error instead of a problem with the
// nodes.
func TestDoctor_OwnFaults(t *testing.T) {
	got := command(t, nil, "doctor", "--endpoints", "127.0.0.1:1", "--token-file", filepath.Join(t.TempDir(), "none"))
	if got.Code == cmdutil.ExitOK || got.Code == cmdutil.ExitUnavailable || got.Stdout != "" || !strings.Contains(got.Stderr, "none: no such file") {
		t.Errorf("%+v", got)
	}
}

// findingNames returns each finding as "name" or "name about".
func findingNames(findings []doctorcmd.Finding) []string {
	names := make([]string, len(findings))
	for i, d := range findings {
		names[i] = strings.TrimSpace(d.Name + " " + d.About)
	}
	return names
}

// awaitDoctor runs the doctor until it reports exactly the wanted findings. It ignores findings
// about a busy machine.
func awaitDoctor(t *testing.T, c *hawsertest.Cluster, want []string, args ...string) (e doctorcmd.ReportView) {
	t.Helper()
	c.Eventually(fmt.Sprint("the doctor finds ", want), func() error {
		got := command(t, nil, append([]string{"doctor", "-o", "json", "--endpoints", c.Endpoint(0), "--patience", "10s"}, args...)...)
		e = cmdtest.Decode[doctorcmd.ReportView](t, got.Stdout)
		e.Findings = slices.DeleteFunc(e.Findings, func(d doctorcmd.Finding) bool {
			return slices.Contains([]string{"disk-slow", "disk-low", "node-paused", "voters-together"}, d.Name)
		})
		if !slices.Equal(slices.Sorted(slices.Values(findingNames(e.Findings))), want) {
			return fmt.Errorf("it finds %s", got.Stdout)
		}
		return nil
	})
	return e
}

// Claim: the doctor reports a quarantine and an expiring token until they are resolved, together
// with the commands that resolve them. It does so even for a caller with few roles.
func TestDoctor_QuarantineAndTokens(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	ctx, conn, dir := t.Context(), c.Client(), t.TempDir()
	for _, name := range []string{"crew/it's", "other"} {
		cmdtest.NoError(t, agent.Quarantine(ctx, conn, name, "me", "spends too much"))
	}
	_, err := agent.WriteRecord(ctx, conn, "other", agent.Record{Last: agent.Decision{Action: "restart"}}) // a later decision about the agent does not end its quarantine
	cmdtest.NoError(t, err)
	secret, _, err := conn.Access().CreateToken(ctx, "worker", time.Hour)
	cmdtest.NoError(t, err)
	cmdtest.NoError(t, conn.Access().Grant(ctx, client.AccessRule{Identity: "worker", Role: "read", Namespace: "default", Prefix: "crew"}))
	worker, admin := filepath.Join(dir, "worker"), filepath.Join(dir, "admin")
	cmdtest.NoError(t, os.WriteFile(worker, []byte(secret), 0o600))
	as := func(args ...string) {
		t.Helper()
		if got := command(t, nil, append(args, "--endpoints", c.Endpoint(0), "--timeout", "1m")...); got.Code != cmdutil.ExitOK {
			t.Fatalf("%v: %+v", args, got)
		}
	}
	as("access", "enable", "--save-token", admin)

	e := awaitDoctor(t, c, []string{"agent-quarantined default/crew/it's", "agent-quarantined default/other", "token-ends worker"}, "--token-file", admin)
	if d := e.Findings[0]; d.Severity != "warning" || !strings.Contains(d.Problem, "spends too much") || d.Do[0] != `hawser agent decisions 'crew/it'\''s'` {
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
	cmdtest.NoError(t, err)
	_, err = claim.Effect(t.Context(), "pay", hawser.OnUnknownAsk, func(context.Context, string) ([]byte, error) {
		awaitDoctor(t, c, nil) //nolint:contextcheck // awaitDoctor deliberately uses the test's context, not the effect's
		return nil, errors.New("connection lost")
	})
	if err == nil {
		t.Fatal("the effect has succeeded")
	}
	cmdtest.NoError(t, claim.Release(t.Context()))
	if e := awaitDoctor(t, c, []string{"effect-unknown default/buyer"}); e.Findings[0].Severity != "warning" {
		t.Errorf("%+v", e.Findings[0])
	}
	if got := command(t, nil, "effect", "resolve", "buyer", "pay", "--done", "--reason", "paid", "--endpoints", c.Endpoint(0)); got.Code != cmdutil.ExitOK {
		t.Fatalf("%+v", got)
	}
	awaitDoctor(t, c, nil)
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
				_, _ = c.Client().Agent("loop").Save(ctx, fmt.Append(nil, w, " ", i), client.Overwrite()) // if saves fail, the doctor does not report the agent, and the test fails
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

// Claim: the doctor counts scheduled archives as backups, with or without --backups.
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
	cmdtest.NoError(t, os.WriteFile(wrong, []byte(peer.NewSecret()), 0o600))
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
