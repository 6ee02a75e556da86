// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package releases

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

const (
	nodes   = 3
	writers = 4
)

// Claim: whatever a release has acknowledged opens on this program, even if all nodes were killed
// during writes. Method: each release's own nodes work, write backups and get SIGKILL. This program then
// starts on their directories, and restores their backups into new clusters. Each cluster must contain
// every save that was acknowledged by then, give the release's answers, and accept writes.
func TestKilledReleases(t *testing.T) {
	testutil.Trial(t)
	if *programs == "" {
		t.Skip("make suite NAME=old-data runs it")
	}
	for _, file := range compat.Files(t, "data.tar.zst") {
		t.Run(compat.Commit(file), func(t *testing.T) { killAndOpen(t, compat.Commit(file)) })
	}
}

func killAndOpen(t *testing.T, commit string) {
	t.Helper()
	r := startRelease(t, commit, nodes)
	hasIncrements := r.level >= incrementLevel
	r.work(t, 0)
	// A restart flushes the engine. The later entries are only in the log when the nodes are killed.
	cmdtest.NoError(t, r.StopAll(t.Context()))
	cmdtest.NoError(t, r.StartAll())
	r.WaitReady(t)

	l := startLoad(t, r)
	var backedUp progress
	for round := 1; round <= len(rounds); round++ {
		if backedUp = l.advance(t); hasIncrements {
			r.backUp(t)
		}
		if round < len(rounds) {
			r.work(t, round)
		}
	}
	answers := r.answers(t)
	archive, archived := filepath.Join(t.TempDir(), "all.hawser"), l.advance(t)
	printed(t, r.Cluster, "snapshot save --all-namespaces "+archive)
	l.advance(t)
	l.mayFail.Store(true)
	cmdtest.NoError(t, r.KillAll())
	l.stop()
	t.Logf("level %d; acknowledged saves: %v at the last backup, %v at the archive, %v at the kill", r.level, backedUp, archived, l.progress())

	t.Run("directories", func(t *testing.T) {
		r.Bin = cmdtest.Program(t)
		for i := range nodes {
			r.Use(i, r.Bin)
		}
		cmdtest.NoError(t, r.StartAll())
		defer func() { cmdtest.NoError(t, r.KillAll()) }()
		r.WaitReady(t)
		cmdtest.Await(t, "the cluster has the newest level", func() bool { return r.FeatureLevel(t) == fsm.MaxLevel })
		check(t, r.Cluster, answers, false, l.progress())
		checkReplicasAgree(t, r.Cluster)
	})
	restore := func(t *testing.T, backup string, acknowledged progress) {
		t.Helper()
		c := cmdtest.StartCluster(t, 1)
		printed(t, c, "snapshot restore "+backup)
		check(t, c, answers, true, acknowledged)
	}
	t.Run("archive", func(t *testing.T) { restore(t, archive, archived) })
	if hasIncrements {
		t.Run("increments", func(t *testing.T) {
			r.checkIncrements(t, len(rounds)-1)
			restore(t, r.backups, backedUp)
		})
	}
}

// progress holds the last acknowledged version of each writer's agent.
type progress [writers]uint64

// load is a set of writers. Each saves the versions of one agent in turn, with the release's program.
type load struct {
	acknowledged [writers]atomic.Uint64
	// mayFail is set before the nodes are killed.
	mayFail atomic.Bool
	// stop kills the commands in flight, and waits for the writers.
	stop func()
}

func agentOf(writer int) string { return fmt.Sprint("load/", writer) }

func versionOf(writer int, number uint64) string {
	return stateOf(fmt.Sprintf("version %d of writer %d", number, writer))
}

func startLoad(t *testing.T, r *release) *load {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	l := &load{stop: func() {
		cancel()
		group.Wait()
	}}
	t.Cleanup(l.stop)
	program, endpoints := r.Bin, strings.Join(r.Endpoints(), ",")
	for writer := range writers {
		group.Go(func() {
			for number := uint64(1); ; number++ {
				save := exec.CommandContext(ctx, program, "state", "save", agentOf(writer),
					"--expect-version", strconv.FormatUint(number-1, 10), "--endpoints", endpoints, "--timeout", "1m")
				save.Stdin = strings.NewReader(versionOf(writer, number))
				if out, err := save.CombinedOutput(); err != nil {
					if !l.mayFail.Load() && ctx.Err() == nil {
						t.Errorf("version %d of %s: %v: %s", number, agentOf(writer), err, out)
					}
					return
				}
				l.acknowledged[writer].Store(number)
			}
		})
	}
	return l
}

func (l *load) progress() progress {
	var p progress
	for writer := range p {
		p[writer] = l.acknowledged[writer].Load()
	}
	return p
}

// advance waits for one more save of each writer.
func (l *load) advance(t *testing.T) progress {
	t.Helper()
	for writer, before := range l.progress() {
		cmdtest.Await(t, agentOf(writer)+" has a new version", func() bool { return l.acknowledged[writer].Load() > before })
	}
	return l.progress()
}

// check compares the answers, and extends each writer's history by one version. Every node must then
// have all versions of these histories in its own replica.
func check(t *testing.T, c *cmdtest.Cluster, answers []compat.Answer, isRestored bool, acknowledged progress) {
	t.Helper()
	compat.CheckAnswers(t, answers, isRestored, func(line string) any { return printed(t, c, line) })
	db := c.Dial(t, "checker")
	var heads progress
	for writer, last := range acknowledged {
		agent := db.Agent(agentOf(writer))
		head, err := agent.Restore(t.Context())
		cmdtest.NoError(t, err)
		if head.Version.Number < last {
			t.Fatalf("%s ends with version %d, but version %d was acknowledged", agentOf(writer), head.Version.Number, last)
		}
		heads[writer] = head.Version.Number + 1
		_, err = agent.Save(t.Context(), []byte(versionOf(writer, heads[writer])))
		cmdtest.NoError(t, err)
	}
	for _, endpoint := range c.Endpoints() {
		checkReplica(t, endpoint, heads)
	}
}

// checkReplica reads all versions up to heads from the replica of one node.
func checkReplica(t *testing.T, endpoint string, heads progress) {
	t.Helper()
	db, err := client.Dial(client.Config{Endpoints: []string{endpoint}, OnlyEndpoints: true, Stale: true})
	cmdtest.NoError(t, err)
	defer db.Close()
	for writer, head := range heads {
		agent := db.Agent(agentOf(writer))
		cmdtest.Await(t, endpoint+" has the new version of "+agentOf(writer), func() bool {
			got, err := agent.Restore(t.Context())
			return err == nil && got.Version.Number == head
		})
		for number := uint64(1); number <= head; number++ {
			got, err := agent.Restore(t.Context(), client.AtVersion(number))
			if err != nil {
				t.Fatalf("version %d of %s at %s: %v", number, agentOf(writer), endpoint, err)
			}
			if want := versionOf(writer, number); string(got.State) != want {
				t.Errorf("version %d of %s at %s is %q, want %q", number, agentOf(writer), endpoint, got.State, want)
			}
		}
	}
}

// checkReplicasAgree waits until every node has compared its digest with the leader's, for an entry after
// the upgrade. A node with another digest would refuse writes or stop.
func checkReplicasAgree(t *testing.T, c *cmdtest.Cluster) {
	t.Helper()
	metric := func(n localcluster.Node, name string) float64 {
		value, err := localcluster.Metric(t.Context(), http.DefaultClient, n.HTTP, name)
		cmdtest.NoError(t, err)
		return value
	}
	db := c.Dial(t, "auditor")
	// Each check carries the leader's digest at the check before it, and only writes cause checks.
	var checked float64
	for _, n := range c.Nodes() {
		checked = max(checked, metric(n, "hawser_audited_index"))
	}
	for range 2 {
		before := checked
		for _, n := range c.Nodes() {
			cmdtest.Await(t, n.Name+" has applied another digest check", func() bool {
				_, err := db.Agent("audit").Save(t.Context(), []byte(n.Name), client.Overwrite())
				cmdtest.NoError(t, err)
				index := metric(n, "hawser_audited_index")
				checked = max(checked, index)
				return index > before
			})
		}
	}
	for _, n := range c.Nodes() {
		if metric(n, "hawser_replicas_differ") != 0 {
			t.Errorf("the replica of %s differs from the leader's", n.Name)
		}
	}
}
