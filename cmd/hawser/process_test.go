// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// build builds the binary once for all tests. TestMain removes it.
var build = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "hawser-test-")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "hawser")
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", path, ".").CombinedOutput(); err != nil {
		return "", errors.Join(err, errors.New(string(out)), os.RemoveAll(dir))
	}
	built = dir
	return path, nil
})

var built string // directory of the binary, "" before it was built

func TestMain(m *testing.M) {
	if os.Getenv(envCrew) != "" {
		os.Exit(recovery.ExitCode(runCrew()))
	}
	for _, v := range os.Environ() { // each test passes its own environment
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "HAWSER_") {
			_ = os.Unsetenv(name)
		}
	}
	cli.HelpFlag = sharedFlag{cli.HelpFlag.(*cli.BoolFlag)}
	code := m.Run()
	if built != "" {
		_ = os.RemoveAll(built)
	}
	os.Exit(code)
}

// sharedFlag is a flag that concurrent command lines can share. cli adds its global HelpFlag to every
// command and writes to it while parsing, and the tests run many command lines in one process.
type sharedFlag struct{ *cli.BoolFlag }

// Apply registers a copy of the flag.
func (f sharedFlag) Apply(set *flag.FlagSet) error {
	own := *f.BoolFlag
	return own.Apply(set)
}

// builtBinary returns the built program. It marks the test as medium.
func builtBinary(t *testing.T) string {
	t.Helper()
	testutil.Medium(t)
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// testCluster is a cluster of real processes.
type testCluster struct {
	*localcluster.Cluster
	bin, dir, secret string
	// inProcess runs command lines in the test process, at a fifth of the cost. It does not suit
	// commands that start programs or handle signals.
	inProcess bool
}

// startCluster starts a cluster and waits until every node is ready. The cluster is killed when the
// test ends, and its logs are shown if the test failed.
func startCluster(t *testing.T, nodes int) *testCluster {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, nodes)
	if err != nil {
		t.Fatal(err)
	}
	return startClusterWith(t, dir, plan, nil)
}

// startClusterWith starts the nodes in plan, and passes args to each node. The function within is
// used as localcluster.Config.Wrapper.
func startClusterWith(t *testing.T, dir string, plan []localcluster.Node, within func(int) []string, args ...string) *testCluster {
	t.Helper()
	f := &testCluster{bin: builtBinary(t), dir: dir}
	f.secret = filepath.Join(f.dir, "secret")
	if got := command(t, nil, "secret", "generate", "-f", f.secret); got.code != cmdutil.ExitOK {
		t.Fatal(got.stderr)
	}
	f.Cluster = localcluster.NewCluster(localcluster.Config{Path: f.bin, Nodes: plan, SecretFile: f.secret, Wrapper: within, Args: args})
	t.Cleanup(func() {
		for i := range plan {
			if p := f.Process(i); p != nil && t.Failed() {
				t.Logf("end of the log of %s:\n%s", plan[i].Name, p.Tail(4000))
			}
		}
		if err := f.KillAll(); err != nil {
			t.Error(err)
		}
	})
	if err := f.StartAll(); err != nil {
		t.Fatal(err)
	}
	f.waitReady(t)
	return f
}

func (f *testCluster) waitReady(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	if err := f.ReadyAll(ctx); err != nil {
		t.Fatal(err)
	}
}

// hawser runs a command line against all nodes.
func (f *testCluster) hawser(t *testing.T, stdin string, args ...string) result {
	t.Helper()
	endpoints := strings.Join(f.Endpoints(), ",")
	if f.inProcess {
		return commandReading(t, stdin, map[string]string{"HAWSER_ENDPOINTS": endpoints}, args...)
	}
	return execute(t, f.bin, stdin, []string{"HAWSER_ENDPOINTS=" + endpoints}, args...)
}

// want runs a command line and fails the test unless it exits with code.
func (f *testCluster) want(t *testing.T, code int, stdin string, args ...string) result {
	t.Helper()
	got := f.hawser(t, stdin, args...)
	if got.code != code {
		t.Fatalf("hawser %s: exit code %d, want %d\nstdout: %s\nstderr: %s", strings.Join(args, " "), got.code, code, got.stdout, got.stderr)
	}
	return got
}

// leader returns the index of the leader, waiting until there is one.
func (f *testCluster) leader(t *testing.T) int {
	t.Helper()
	deadline := time.Now().Add(cmdtest.CommandTimeout)
	for {
		got := f.hawser(t, "", "cluster", "status", "-o", "json")
		status := decode[cmdutil.StatusView](t, got.stdout)
		for i, n := range f.Nodes() {
			if got.code == cmdutil.ExitOK && n.Client == status.LeaderAddress {
				return i
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("no leader: %+v", got)
		}
	}
}

// execute runs the binary once.
func execute(t *testing.T, bin, stdin string, env []string, args ...string) result {
	t.Helper()
	return executeIn(t, "", bin, stdin, env, args...)
}

func executeIn(t *testing.T, dir, bin, stdin string, env []string, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdin = strings.NewReader(stdin)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || ctx.Err() != nil) {
		t.Fatalf("hawser %s: %v, %v\n%s", strings.Join(args, " "), err, exit, stderr.String())
	}
	return result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}
