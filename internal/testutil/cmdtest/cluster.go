// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdtest

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// Cluster is a cluster of real processes.
type Cluster struct {
	*localcluster.Cluster
	// Bin is the program that runs command lines, Dir contains the nodes' files, and Secret is the
	// file with the cluster secret.
	Bin, Dir, Secret string
	// InProcess, if set, runs command lines in the test process, at a fifth of the cost. It does not
	// suit commands that start programs or handle signals.
	InProcess func(t *testing.T, stdin string, env map[string]string, args ...string) Result
}

// Status contains the fields of "hawser cluster status -o json" that tests of a [Cluster] read.
type Status struct {
	Node          string            `json:"node"`
	ClusterID     string            `json:"cluster_id"`
	LeaderAddress string            `json:"leader_address"`
	FeatureLevel  uint32            `json:"feature_level"`
	Members       []jsonview.Member `json:"members"`
}

// StartCluster starts a cluster and waits until every node is ready. The cluster is killed when the
// test ends, and its logs are shown if the test failed.
func StartCluster(t *testing.T, nodes int) *Cluster {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, nodes)
	if err != nil {
		t.Fatal(err)
	}
	return StartClusterWith(t, dir, plan, nil)
}

// StartClusterWith starts the nodes in plan, and passes args to each node. The function within is
// used as localcluster.Config.Wrapper.
func StartClusterWith(t *testing.T, dir string, plan []localcluster.Node, within func(int) []string, args ...string) *Cluster {
	t.Helper()
	return StartClusterOf(t, "", dir, plan, within, args...)
}

// StartClusterOf is like [StartClusterWith] for another program, such as a release. An empty
// program selects [Program].
func StartClusterOf(t *testing.T, program, dir string, plan []localcluster.Node, within func(int) []string, args ...string) *Cluster {
	t.Helper()
	c := prepareCluster(t, program, dir, plan, within, args)
	if err := c.StartAll(); err != nil {
		t.Fatal(err)
	}
	c.WaitReady(t)
	if aged.Applies(t) {
		aged.Begin(t, c.Dial(t, "aged"))
	}
	return c
}

// prepareCluster is like [StartClusterOf], but starts no node.
func prepareCluster(t *testing.T, program, dir string, plan []localcluster.Node, within func(int) []string, args []string) *Cluster {
	t.Helper()
	if program == "" {
		program = Program(t)
	}
	c := &Cluster{Bin: program, Dir: dir}
	c.Secret = filepath.Join(c.Dir, "secret")
	GenerateSecret(t, c.Bin, c.Secret)
	c.Cluster = localcluster.NewCluster(localcluster.Config{Path: c.Bin, Nodes: plan, SecretFile: c.Secret, Wrapper: within, Args: args})
	t.Cleanup(func() {
		for i := range plan {
			if p := c.Process(i); p != nil && t.Failed() {
				t.Logf("end of the log of %s:\n%s", plan[i].Name, p.Tail(4000))
			}
		}
		if err := c.KillAll(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// WaitReady waits until every node is ready.
func (c *Cluster) WaitReady(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), CommandTimeout)
	defer cancel()
	if err := c.ReadyAll(ctx); err != nil {
		t.Fatal(err)
	}
}

// Dial returns a client of all nodes, which is closed when the test ends.
func (c *Cluster) Dial(t *testing.T, instance string) *client.Client {
	t.Helper()
	conn, err := client.Dial(client.Config{Endpoints: c.Endpoints(), Instance: instance})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// Hawser runs a command line against all nodes.
func (c *Cluster) Hawser(t *testing.T, stdin string, args ...string) Result {
	t.Helper()
	endpoints := strings.Join(c.Endpoints(), ",")
	if c.InProcess != nil {
		return c.InProcess(t, stdin, map[string]string{"HAWSER_ENDPOINTS": endpoints}, args...)
	}
	return Execute(t, c.Bin, stdin, []string{"HAWSER_ENDPOINTS=" + endpoints}, args...)
}

// Want runs a command line and fails the test unless it exits with code.
func (c *Cluster) Want(t *testing.T, code int, stdin string, args ...string) Result {
	t.Helper()
	got := c.Hawser(t, stdin, args...)
	if got.Code != code {
		t.Fatalf("hawser %s: exit code %d, want %d\nstdout: %s\nstderr: %s", strings.Join(args, " "), got.Code, code, got.Stdout, got.Stderr)
	}
	return got
}

// WantState fails the test unless the agent's newest version contains state.
func (c *Cluster) WantState(t *testing.T, agent, state string) {
	t.Helper()
	if got := c.Want(t, 0, "", "state", "restore", agent).Stdout; got != state {
		t.Errorf("%s has the state %q, want %q", agent, got, state)
	}
}

// Leader returns the index of the leader, waiting until there is one.
func (c *Cluster) Leader(t *testing.T) int {
	t.Helper()
	deadline := time.Now().Add(CommandTimeout)
	for {
		got := c.Hawser(t, "", "cluster", "status", "-o", "json")
		status := Decode[Status](t, got.Stdout)
		for i, n := range c.Nodes() {
			if got.Code == 0 && n.Client == status.LeaderAddress {
				return i
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("no leader: %+v", got)
		}
	}
}

// FeatureLevel asks a node for the feature level of its cluster.
func (c *Cluster) FeatureLevel(t *testing.T) uint32 {
	t.Helper()
	return Decode[Status](t, c.Want(t, 0, "", "cluster", "status", "-o", "json", "--wait", "2m").Stdout).FeatureLevel
}
