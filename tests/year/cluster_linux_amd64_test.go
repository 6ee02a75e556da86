// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package year

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// keep is the time for which the cluster keeps backups, idle threads, finished runs and versions.
const keep = 30 * day

// cluster is the cluster under test, with the operator's client.
type cluster struct {
	*cmdtest.DatedCluster
	db      *client.Client
	backups string
	// endedCPU is the CPU time of the nodes' earlier processes.
	endedCPU time.Duration
}

func startCluster(t *testing.T, date time.Time) *cluster {
	t.Helper()
	plan, err := localcluster.PlanFree(t.TempDir(), 3)
	cmdtest.NoError(t, err)
	c := &cluster{backups: t.TempDir()}
	c.start(t, date, plan)
	return c
}

// start starts a new cluster. Nodes poll for due backups in real time, so the intervals are short.
// Each round then has an archive, and usually some increments.
func (c *cluster) start(t *testing.T, date time.Time, plan []localcluster.Node, args ...string) {
	t.Helper()
	args = append(args, "--backup-to", c.backups, "--backup-keep", "30d", "--backup-every", "30s", "--backup-incremental-every", "5s")
	c.DatedCluster = cmdtest.StartClusterAt(t, date, *program, t.TempDir(), plan, args...)
	c.db = c.dial(t)
}

func (c *cluster) dial(t *testing.T) *client.Client {
	t.Helper()
	db, err := client.Dial(client.Config{Endpoints: c.Endpoints(), RequestTimeout: time.Minute})
	cmdtest.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// run runs a command that must succeed.
func (c *cluster) run(t *testing.T, args ...string) {
	t.Helper()
	c.Want(t, 0, "", append(args, "--timeout", "2m")...)
}

// leader is a cheaper form of Leader, which starts no process.
func (c *cluster) leader(t *testing.T) (index int) {
	t.Helper()
	cmdtest.Await(t, "a node leads", func() bool {
		status, err := c.db.Cluster().Status(t.Context())
		index = slices.IndexFunc(c.Nodes(), func(n localcluster.Node) bool { return n.Client == status.LeaderAddress })
		return err == nil && index >= 0
	})
	return index
}

// advance moves the cluster's time forward by one round. It restarts the leader for that, and
// returns the keys that the leader had before the jump.
func (c *cluster) advance(t *testing.T) keyCounts {
	t.Helper()
	leader := c.leader(t)
	c.endedCPU += procfs.CPUTime(c.Process(leader).PID())
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	cmdtest.NoError(t, c.Process(leader).Stop(ctx))
	keys := countKeys(t, c.Nodes()[leader].Dir)
	c.Advance(t, roundLength)
	c.StartNode(t, leader)
	c.WaitReady(t)
	// The restarted node leads again, because a new process starts all its cleanup at once.
	cmdtest.Await(t, "an election moves the cluster's time", func() bool {
		successor := leader
		if c.leader(t) == leader { //nolint:contextcheck // leader has its own deadline
			successor = (leader + 1) % len(c.Nodes())
		}
		if err := c.db.Cluster().TransferLeadership(ctx, c.Nodes()[successor].Name); err != nil {
			t.Log(err)
		}
		now, err := c.db.Now(ctx)
		return err == nil && c.Now().Sub(now) < time.Hour
	})
	return keys
}

// killLeaderAfter kills the leader once the work that start begins has made the given number of
// writes. It then starts the node again.
func (c *cluster) killLeaderAfter(t *testing.T, writes int, start func(*testing.T)) {
	t.Helper()
	revision := func() hawser.Revision {
		_, revision, err := c.db.Heads(t.Context(), []hawser.AgentID{c.db.Agent(goTill).ID()})
		cmdtest.NoError(t, err)
		return revision
	}
	target := revision() + hawser.Revision(writes)
	leader := c.leader(t)
	start(t)
	cmdtest.Eventually(t, func() bool { return revision() >= target })
	c.endedCPU += procfs.CPUTime(c.Process(leader).PID())
	cmdtest.NoError(t, c.Process(leader).Kill())
	c.StartNode(t, leader)
	c.WaitReady(t)
}

// awaitRetention waits until the expired agents and the diary's expired versions are gone.
func (c *cluster) awaitRetention(t *testing.T) {
	t.Helper()
	cutoff := c.Now().Add(-keep)
	cmdtest.Await(t, "retention has removed the old agents", func() bool {
		for a, err := range c.db.Agents(t.Context(), "") {
			cmdtest.NoError(t, err)
			isCart := strings.HasPrefix(a.ID.Name, "carts/") // the shops delete these
			if !isCart && a.Version.CreatedAt.Before(cutoff) {
				return false
			}
		}
		return true
	})
	cmdtest.Await(t, "retention has pruned the diary", func() bool {
		a, err := c.db.Agent(diary).Show(t.Context())
		cmdtest.NoError(t, err)
		// The default policy keeps 1,000 versions and those of 30 days.
		perRound := *customers * notesPerCustomer
		return int(a.Versions) <= max(1000, roundsPerMonth*perRound)
	})
}

// awaitBackups waits until the round has an archive, and the expired backups are gone. An archive
// before a jump of the clock stays until the following archive has expired.
func (c *cluster) awaitBackups(t *testing.T) {
	t.Helper()
	isExpired := func(f backupstore.File) bool { return c.Now().Sub(f.At) > keep+roundLength }
	isNew := func(f backupstore.File) bool { return c.Now().Sub(f.At) < day }
	cmdtest.Await(t, "an archive is written, and the expired backups are removed", func() bool {
		files, err := backupstore.ListAll(t.Context(), backupstore.Directory(c.backups), "", time.Time{})
		cmdtest.NoError(t, err)
		all := slices.Concat(files.Archives, files.Increments)
		return slices.ContainsFunc(files.Archives, isNew) && !slices.ContainsFunc(all, isExpired)
	})
}

// awaitBackupOf creates an agent, and waits until the scheduled backups contain it.
func (c *cluster) awaitBackupOf(t *testing.T, name string) {
	t.Helper()
	_, err := c.db.Agent(name).Save(t.Context(), []byte("{}"))
	cmdtest.NoError(t, err)
	cmdtest.Await(t, "a backup contains "+name, func() bool {
		return c.Hawser(t, "", "snapshot", "agent", "show", c.backups, name).Code == 0
	})
}

// loseAndRestore waits until the scheduled backups contain all work, and destroys the nodes. It then
// restores a new cluster at the same addresses, as docs/backup.md describes.
func (c *cluster) loseAndRestore(t *testing.T) {
	t.Helper()
	c.awaitBackupOf(t, "last-write")
	cmdtest.NoError(t, c.KillAll())
	for _, n := range c.Nodes() {
		cmdtest.NoError(t, os.RemoveAll(n.Dir))
	}
	c.start(t, c.Now(), c.Nodes(), "--await-archive")
	c.run(t, "snapshot", "restore", c.backups, "--continues", "archive")
}
