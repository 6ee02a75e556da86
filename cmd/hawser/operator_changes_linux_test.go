// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: an agent that was deleted while it ran can be undeleted completely, even if its program
// has recreated it since. The suggested commands make the agent continue from its state before the
// delete.
func TestOperator_UndeleteARunningAgent(t *testing.T) {
	testutil.Long(t)
	f := cmdtest.StartCluster(t, 1)
	cmdtest.Eventually(t, func() bool { return f.FeatureLevel(t) == fsm.MaxLevel })
	conn := f.Dial(t, "crew")
	run := func(state string) {
		claim, err := conn.Agent("crew/a").Claim(t.Context(), client.TTL(cmdtest.CommandTimeout))
		for i := 0; i < 117 && err == nil; i++ {
			_, err = claim.Save(t.Context(), fmt.Append(nil, state, i+1))
		}
		if err != nil {
			t.Fatal(err)
		}
		if state == "old " {
			f.Want(t, cmdutil.ExitOK, "", "agent", "delete", "crew/a")
			_ = claim.Release(t.Context()) // the delete has already ended the claim
		}
	}
	run("old ")
	run("new ")
	printed := f.Want(t, cmdutil.ExitOK, "", "agent", "undelete", "crew/a").Stdout
	f.WantState(t, "crew/a", "new 117")
	for line := range strings.Lines(printed) {
		if words := strings.Fields(line); words[0] == "hawser" {
			f.Want(t, cmdutil.ExitOK, "", words[1:]...)
		}
	}
	f.WantState(t, "crew/a", "old 117")
	f.WantState(t, "crew/a-117", "old 117")
	if agent, err := conn.Agent("crew/a").Show(t.Context()); err != nil || agent.Versions != 2*117+1 {
		t.Errorf("%d versions: %v", agent.Versions, err)
	}
}

// Claim: each disk is checked against the --min-free-disk of its own node, whichever node is the
// leader.
func TestOperator_OwnMarksOfDisks(t *testing.T) {
	testutil.Long(t)
	for _, strict := range []int{1, 2} { // number of nodes that require more free space than any disk has
		t.Run(fmt.Sprint(strict, " of 3 are full"), func(t *testing.T) {
			dir := t.TempDir()
			plan, err := localcluster.PlanFree(dir, 3)
			if err != nil {
				t.Fatal(err)
			}
			f := cmdtest.StartClusterWith(t, dir, plan, func(i int) []string {
				if i < strict {
					return []string{"env", "HAWSER_MIN_FREE_DISK=" + strconv.FormatInt(1<<60, 10)}
				}
				return []string{"env", "HAWSER_MIN_FREE_DISK=1"}
			})
			leader := plan[2*(strict-1)].Name // choose a leader whose --min-free-disk differs from that of the other two nodes
			cmdtest.Eventually(t, func() bool { return f.Hawser(t, "", "cluster", "transfer", leader).Code == cmdutil.ExitOK })
			if strict == 2 {
				cmdtest.Eventually(t, func() bool { return strings.Contains(f.Hawser(t, "x", "state", "save", "a").Stderr, "full") })
				return
			}
			for range 4 { // keep saving for a few seconds, because the leader checks the disks only once per second
				f.Want(t, cmdutil.ExitOK, "x", "state", "save", "a", "--timeout", "2m")
				time.Sleep(time.Second)
			}
		})
	}
}

// Claim: a node that missed both steps of a cluster secret rotation adopts the new secret without a
// restart.
func TestOperator_MissedRotation(t *testing.T) {
	testutil.Long(t)
	f := cmdtest.StartCluster(t, 3)
	old, err := os.ReadFile(f.Secret)
	if err = errors.Join(err, f.Process(2).Signal(syscall.SIGSTOP)); err != nil {
		t.Fatal(err)
	}
	next := peer.NewSecret() + "\n"
	for _, step := range []struct{ file, logged string }{{string(old) + next, "takes both"}, {next, "the cluster secret has changed"}} {
		if err := errors.Join(os.WriteFile(f.Secret, []byte(step.file), 0o600), f.Process(0).Signal(syscall.SIGHUP), f.Process(1).Signal(syscall.SIGHUP)); err != nil {
			t.Fatal(err)
		}
		for i := range 2 {
			cmdtest.Eventually(t, func() bool {
				time.Sleep(100 * time.Millisecond)
				return strings.Contains(f.Process(i).Tail(1<<20), step.logged)
			})
		}
	}
	if err := errors.Join(f.Process(2).Signal(syscall.SIGCONT), f.Process(0).Kill()); err != nil { // n2 needs n3 for a majority
		t.Fatal(err)
	}
	f.Want(t, cmdutil.ExitOK, "x", "state", "save", "a", "--timeout", "2m")
}

// Claim: agents that have had an owner can be restored from an archive. If the cluster rejects a
// restore, the dry run reports the same error, and no agent changes.
func TestOperator_RestoreOwnedAgents(t *testing.T) {
	testutil.Long(t)
	f := cmdtest.StartCluster(t, 1)
	cmdtest.Eventually(t, func() bool { return f.FeatureLevel(t) == fsm.MaxLevel })
	conn, names := f.Dial(t, "worker"), []string{"crew/a", "crew/b", "crew/c"}
	own := func(name, state string) *client.Claim {
		claim, err := conn.Agent(name).Claim(t.Context(), client.TTL(cmdtest.CommandTimeout))
		if err == nil {
			_, err = claim.Save(t.Context(), []byte(state))
		}
		if err != nil {
			t.Fatal(err)
		}
		return claim
	}
	run := func(state string) {
		for _, name := range names {
			if err := own(name, state).Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	archive := filepath.Join(f.Dir, "a.hawser")
	restore := func(code int, state string, more ...string) {
		t.Helper()
		args := append([]string{"snapshot", "restore", archive, "--prefix", "crew"}, more...)
		f.Want(t, code, "", append(args, "--dry-run")...)
		f.Want(t, code, "", args...)
		for _, name := range names {
			f.WantState(t, name, state)
		}
	}
	run("good")
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "save", archive, "--prefix", "crew")
	run("broken")
	f.Want(t, cmdutil.ExitOK, "", "agent", "delete", "crew/b")
	restore(cmdutil.ExitOK, "good")

	run("broken")
	own("crew/c", "broken")
	restore(cmdutil.ExitCode(&hawser.FencedError{}), "broken")
	if err := conn.Cluster().LimitNamespace(t.Context(), hawser.DefaultNamespace, hawser.Limits{Versions: 13}); err != nil { // the namespace has 11 versions
		t.Fatal(err)
	}
	cmdtest.Eventually(t, func() bool {
		limits, err := conn.Cluster().Limits(t.Context())
		return err == nil && !limits[0].Counting
	})
	restore(cmdutil.ExitCode(&hawser.Error{Code: hawser.CodeStorageFull}), "broken", "--force")
	f.Want(t, cmdutil.ExitOK, "", "limits", "remove", "--namespace", hawser.DefaultNamespace)
	restore(cmdutil.ExitOK, "good", "--force")
}
