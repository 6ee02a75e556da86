// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	operatorTime     = flag.Duration("operator.duration", 0, "how long TestOperator repeats its chores; once at least")
	operatorPrevious = flag.String("operator.previous", "", "the program from which the nodes are upgraded at first")
	operatorWriters  = flag.Int("operator.writers", 8, "agents that are saved all the time")
)

// operatorRun is a cluster under load on which an operator performs tasks.
type operatorRun struct {
	*cmdtest.Cluster
	*savers
	round int
}

// operatorTasks lists the tasks from docs/operations.md and docs/backup.md, in the order in which they
// run.
var operatorTasks = []struct {
	name string
	do   func(*operatorRun, *testing.T)
}{
	{"restart each node", (*operatorRun).restartAll},
	{"replace a node whose disk is gone", (*operatorRun).replaceNode},
	{"back up, and restore one agent", (*operatorRun).restoreAgent},
	{"change the cluster secret", (*operatorRun).changeSecret},
	{"recover from one directory of three", (*operatorRun).recover},
}

// Claim: a cluster keeps serving during operator tasks and loses no data. Only a recovery from one
// of the three data directories may lose data, and then it must warn about the loss. Method: agents
// save continuously, and their client retries for a minute. `make operator` starts with nodes of
// the released version and runs for an hour.
func TestOperator(t *testing.T) {
	testutil.Trial(t)
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 3)
	if err != nil {
		t.Fatal(err)
	}
	current := cmdtest.Program(t)
	s := &operatorRun{Cluster: cmdtest.StartClusterOf(t, *operatorPrevious, dir, plan, nil)}
	s.Bin = current
	conn, err := client.Dial(client.Config{Endpoints: s.Endpoints(), Instance: "load", RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	s.savers = startSavers(t, conn)
	if *operatorPrevious != "" {
		for i := range plan {
			s.Use(i, current)
		}
		s.runTask(t, "upgrade each node", (*operatorRun).restartAll)
	}
	for begin := time.Now(); s.round == 0 || time.Since(begin) < *operatorTime; s.round++ {
		for _, c := range operatorTasks {
			s.runTask(t, c.name, c.do)
		}
	}
	s.stop()
	calls, failed := s.calls.Load(), s.failed.Load()
	t.Logf("%d calls, %d failed: %.3f %% succeeded", calls, failed, 100-100*float64(failed)/float64(calls))
	if failed*1000 > calls {
		t.Errorf("more than one call of 1,000 failed")
	}
}

// runTask performs one task. Only the last task, the recovery, may lose saves.
func (s *operatorRun) runTask(t *testing.T, name string, do func(*operatorRun, *testing.T)) {
	t.Helper()
	if _, lost := s.through(t, name, func() { do(s, t) }); lost > 0 && name != operatorTasks[len(operatorTasks)-1].name {
		t.Errorf("%s: %d acknowledged saves were lost", name, lost)
	}
}

// restartAll restarts the nodes one at a time, as for an upgrade.
func (s *operatorRun) restartAll(t *testing.T) {
	t.Helper()
	for i := range s.Nodes() {
		ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
		if err := errors.Join(s.Process(i).Stop(ctx), s.Start(i), s.Ready(ctx, i)); err != nil {
			t.Fatal(err)
		}
		cancel()
	}
}

// replaceNode starts a node without its data. The other nodes promote it to a voter, and remove the
// old member.
func (s *operatorRun) replaceNode(t *testing.T) {
	t.Helper()
	i := s.round % len(s.Nodes())
	n := s.Nodes()[i]
	var old string
	for _, m := range s.status(t).Members {
		if m.Name == n.Name {
			old = m.ID
		}
	}
	if err := errors.Join(s.Process(i).Kill(), os.RemoveAll(n.Dir), s.Start(i)); err != nil {
		t.Fatal(err)
	}
	s.awaitVoters(t, old)
}

func (s *operatorRun) status(t *testing.T) cmdtest.Status {
	t.Helper()
	return cmdtest.Decode[cmdtest.Status](t, s.Want(t, 0, "", "cluster", "status", "-o", "json", "--timeout", "30s").Stdout)
}

// awaitVoters waits until the cluster consists of exactly three voters, and the member with the
// given ID has been removed.
func (s *operatorRun) awaitVoters(t *testing.T, gone string) {
	t.Helper()
	voters := func() (voters []string) {
		members := s.status(t).Members
		for _, m := range members {
			if m.Role == "voter" && m.ID != gone {
				voters = append(voters, m.ID)
			}
		}
		if len(voters) != len(members) {
			return nil
		}
		return voters
	}
	for late := time.Now().Add(4 * time.Minute); len(voters()) != len(s.Nodes()); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(late) {
			t.Fatalf("these vote: %v", voters())
		}
	}
}

// restoreAgent saves an archive, overwrites an agent, and restores that agent.
func (s *operatorRun) restoreAgent(t *testing.T) {
	t.Helper()
	file := filepath.Join(s.Dir, fmt.Sprintf("backup-%d.hawser", s.round))
	s.Want(t, 0, "well", "state", "save", "patient")
	s.Want(t, 0, "", "snapshot", "save", file, "--all-namespaces")
	s.Want(t, 0, "spoilt", "state", "save", "patient")
	s.Want(t, 0, "", "snapshot", "verify", file)
	s.Want(t, 0, "", "snapshot", "restore", file, "--agent", "patient")
	if got := s.Want(t, 0, "", "state", "restore", "patient").Stdout; got != "well" {
		t.Errorf("the agent came back as %q", got)
	}
}

// changeSecret rotates the secret on all nodes, through a file that contains both secrets.
func (s *operatorRun) changeSecret(t *testing.T) {
	t.Helper()
	first, err := os.ReadFile(s.Secret)
	if err != nil {
		t.Fatal(err)
	}
	next := peer.NewSecret() + "\n"
	for _, step := range []struct{ secrets, said string }{
		{string(first) + next, "has a second secret"},
		{next, "the cluster secret has changed"},
	} {
		before := s.countLogged(t, step.said)
		if err := os.WriteFile(s.Secret, []byte(step.secrets), 0o600); err != nil {
			t.Fatal(err)
		}
		for i := range s.Nodes() {
			if err := syscall.Kill(s.Process(i).PID(), syscall.SIGHUP); err != nil {
				t.Fatal(err)
			}
		}
		changed := func() bool {
			for i, now := range s.countLogged(t, step.said) {
				if now == before[i] {
					return false
				}
			}
			return true
		}
		for late := time.Now().Add(cmdtest.CommandTimeout); !changed(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(late) {
				t.Fatalf("not all nodes say %q", step.said)
			}
		}
	}
}

// countLogged counts the occurrences of text in each node's log.
func (s *operatorRun) countLogged(t *testing.T, text string) []int {
	t.Helper()
	counts := make([]int, len(s.Nodes()))
	for i, n := range s.Nodes() {
		log, err := os.ReadFile(n.Log)
		if err != nil {
			t.Fatal(err)
		}
		counts[i] = strings.Count(string(log), text)
	}
	return counts
}

// recover stops all nodes at once, and recovers the cluster from one node's directory. That node's
// data must survive.
func (s *operatorRun) recover(t *testing.T) {
	t.Helper()
	i := (s.round + 1) % len(s.Nodes())
	for _, old := range slices.Concat([]string{filepath.Join(s.Dir, "lost")}, s.oldDirs()) {
		if err := os.RemoveAll(old); err != nil {
			t.Fatal(err)
		}
	}
	s.FollowManual(t, i)
	s.awaitVoters(t, "")
	file := filepath.Join(s.Dir, fmt.Sprintf("lost-%d.hawser", s.round))
	s.Want(t, 0, "", "recover", "archive", file, "--data-dir", filepath.Join(s.Dir, "lost"))
	for _, w := range s.writers {
		name := w.agent.ID().Name
		had := s.Want(t, 0, "", "snapshot", "extract", file, name, "-f", "-").Stdout
		has := s.Want(t, 0, "", "state", "restore", name, "-f", "-").Stdout
		if count(t, has) < count(t, had) {
			t.Errorf("%s has %s: the directory had %s", name, has, had)
		}
	}
}

func (s *operatorRun) oldDirs() (dirs []string) {
	for _, n := range s.Nodes() {
		dirs = append(dirs, n.Dir+".old")
	}
	return dirs
}

func count(t *testing.T, text string) int {
	t.Helper()
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
