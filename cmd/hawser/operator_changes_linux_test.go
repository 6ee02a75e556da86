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
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// statusContains reports whether the cluster status contains text.
func statusContains(t *testing.T, f *cmdtest.Cluster, text string) bool {
	t.Helper()
	return strings.Contains(f.Hawser(t, "", "cluster", "status", "-o", "json").Stdout, text)
}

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

// Claim: while an upgrade is held, the nodes run the new version and can be downgraded to the
// previous release. After finish-upgrade they cannot be downgraded. Method: `make operator`
// provides the released binary. Without that binary, one node starts on the recorded data of that
// release, and the downgrade is not tested.
func TestOperator_HeldUpgrade(t *testing.T) {
	testutil.Long(t)
	dir, previous, nodes := t.TempDir(), *operatorPrevious, 3
	if previous == "" {
		nodes = 1
	}
	plan, err := localcluster.PlanFree(dir, nodes)
	if err != nil {
		t.Fatal(err)
	}
	if previous == "" {
		plan[0].Dir = compat.Data(t, "0c0f2053")
	}
	if err := os.Mkdir(filepath.Join(dir, "backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(dir, "key")
	want(t, cmdutil.ExitOK, "", "secret", "generate", "-f", key)
	s := &operatorRun{Cluster: cmdtest.StartClusterWith(t, dir, plan, func(i int) []string {
		if i == nodes-1 { // the upgrade is held back even if only one node has --hold-upgrade
			return []string{"env", "HAWSER_HOLD_UPGRADE=manual"}
		}
		if i == 0 {
			return []string{"env", "HAWSER_ENCRYPTION_KEY_FILE=" + key}
		}
		return []string{"env", "HAWSER_LOG_STORE=boltdb"}
	})}
	if previous != "" {
		s.upgradeAndDowngrade(t, previous)
	}
	cmdtest.Eventually(t, func() bool { return statusContains(t, s.Cluster, "upgrade-held") })
	writeAllKinds(t, s.Cluster, "held")
	if level := s.FeatureLevel(t); level >= fsm.MaxLevel {
		t.Fatalf("the level has risen to %d", level)
	}
	s.Want(t, cmdutil.ExitOK, "", "cluster", "finish-upgrade", "--timeout", "2m")
	cmdtest.Eventually(t, func() bool { return s.FeatureLevel(t) == fsm.MaxLevel })
	if previous == "" {
		return
	}
	s.Use(0, previous)
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	if err := errors.Join(s.Process(0).Stop(ctx), s.Start(0)); err != nil {
		t.Fatal(err)
	}
	select {
	case <-s.Process(0).Done():
	case <-ctx.Done():
	}
	if code := s.Process(0).ExitCode(); code != 16 {
		t.Errorf("the released program ended with %d after the upgrade was final", code)
	}
}

// upgradeAndDowngrade bootstraps a new cluster with the released binary, upgrades it, downgrades every
// node, and upgrades it again.
func (s *operatorRun) upgradeAndDowngrade(t *testing.T, previous string) {
	t.Helper()
	current := s.Bin
	use := func(program string) {
		for i := range s.Nodes() {
			s.Use(i, program)
		}
		s.Bin = program
	}
	use(previous)
	err := s.KillAll()
	for _, n := range s.Nodes() {
		err = errors.Join(err, os.RemoveAll(n.Dir))
	}
	if err = errors.Join(err, s.StartAll()); err != nil {
		t.Fatal(err)
	}
	s.WaitReady(t)
	cmdtest.Eventually(t, func() bool { return s.FeatureLevel(t) == fsm.MaxLevel-1 })
	writeAllKinds(t, s.Cluster, "before")

	use(current)
	s.restartAll(t)
	cmdtest.Eventually(t, func() bool { return statusContains(t, s.Cluster, "upgrade-held") })
	writeAllKinds(t, s.Cluster, "new")
	old := cmdtest.Decode[cmdutil.StatusView](t, s.Want(t, cmdutil.ExitOK, "", "cluster", "status", "-o", "json", "--endpoints", s.Nodes()[0].Client).Stdout).Node
	if err := errors.Join(s.Process(0).Kill(), os.RemoveAll(s.Nodes()[0].Dir), s.Start(0)); err != nil { // wipe n1, so that the new version creates all of its files
		t.Fatal(err)
	}
	cmdtest.Eventually(t, func() bool {
		time.Sleep(200 * time.Millisecond)
		return len(s.status(t).Members) == 4 || !slices.ContainsFunc(s.status(t).Members, func(m jsonview.Member) bool { return m.ID == old })
	})
	s.Hawser(t, "", "cluster", "remove", old, "--force") // remove the old member now instead of waiting for the leader to remove it
	s.awaitVoters(t, old)
	cmdtest.Eventually(t, func() bool {
		return strings.Contains(s.Hawser(t, "", "cluster", "history").Stdout, "the old n1 ("+old+") was removed")
	})
	writeAllKinds(t, s.Cluster, "replaced")

	s.Use(1, previous)
	if err := errors.Join(s.Process(1).Kill(), s.Start(1)); err != nil {
		t.Fatal(err)
	}
	s.WaitReady(t)
	cmdtest.Eventually(t, func() bool { return !statusContains(t, s.Cluster, "upgrade-held") })
	if got := s.Hawser(t, "", "cluster", "finish-upgrade", "--timeout", "2m"); got.Code == cmdutil.ExitOK || !strings.Contains(got.Stderr, "earlier version") {
		t.Fatalf("finished with a node that has gone back: %+v", got)
	}
	use(previous)
	s.restartAll(t)
	writeAllKinds(t, s.Cluster, "back")
	for _, name := range []string{"before", "new", "replaced"} {
		s.WantState(t, name+"/a", name)
		s.Want(t, cmdutil.ExitOK, "", "agent", "undelete", name+"/deleted")
		s.Want(t, cmdutil.ExitOK, "", "snapshot", "verify", filepath.Join(s.Dir, name+".hawser"))
	}
	s.Want(t, cmdutil.ExitOK, "", "state", "verify")
	s.Want(t, cmdutil.ExitOK, "", "backup", "list", "--backup-to", filepath.Join(s.Dir, "backups"))

	use(current)
	s.restartAll(t)
}

// writeAllKinds writes many kinds of data below the given prefix, and saves an archive that is named after
// the prefix.
func writeAllKinds(t *testing.T, f *cmdtest.Cluster, name string) {
	t.Helper()
	a := name + "/a"
	for _, args := range [][]string{
		{"state", "save", a},
		{"effect", "run", a, "pay", "--", "echo", "paid"},
		{"message", "send", a},
		{"cut", "create", name + "/cut", "--prefix", name},
		{"agent", "fork", a, name + "/deleted"},
		{"agent", "delete", name + "/deleted"},
		{"agent", "run", a, "--", "true"},
		{"retention", "set", name, "--keep-last", "10"},
		{"snapshot", "save", filepath.Join(f.Dir, name+".hawser")},
		{"backup", "now", "--backup-to", filepath.Join(f.Dir, "backups")},
	} {
		f.Want(t, cmdutil.ExitOK, name, slices.Concat(args[:2], []string{"--timeout", "2m"}, args[2:])...)
	}
}
