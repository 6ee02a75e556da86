// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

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
		plan[0].Dir = compat.Data(t, compat.Previous(t))
	}
	if err := os.Mkdir(filepath.Join(dir, "backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(dir, "key")
	cmdtest.GenerateSecret(t, cmdtest.Program(t), key)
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
	s.Want(t, 0, "", "cluster", "finish-upgrade", "--timeout", "2m")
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
	old := cmdtest.Decode[cmdtest.Status](t, s.Want(t, 0, "", "cluster", "status", "-o", "json", "--endpoints", s.Nodes()[0].Client).Stdout).Node
	if err := errors.Join(s.Process(0).Kill(), os.RemoveAll(s.Nodes()[0].Dir), s.Start(0)); err != nil { // wipe n1, so that the new version creates all of its files
		t.Fatal(err)
	}
	cmdtest.Await(t, "the wiped node has joined as a new member", func() bool {
		// The absence of the old member proves nothing: the wiped node lists no members until it joins.
		others := slices.DeleteFunc(s.status(t).Members, func(m jsonview.Member) bool { return m.ID == old })
		return len(others) == len(s.Nodes())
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
	if got := s.Hawser(t, "", "cluster", "finish-upgrade", "--timeout", "2m"); got.Code == 0 || !strings.Contains(got.Stderr, "earlier version") {
		t.Fatalf("finished with a node that has gone back: %+v", got)
	}
	use(previous)
	s.restartAll(t)
	writeAllKinds(t, s.Cluster, "back")
	for _, name := range []string{"before", "new", "replaced"} {
		s.WantState(t, name+"/a", name)
		s.Want(t, 0, "", "agent", "undelete", name+"/deleted")
		s.Want(t, 0, "", "snapshot", "verify", filepath.Join(s.Dir, name+".hawser"))
	}
	s.Want(t, 0, "", "state", "verify")
	s.Want(t, 0, "", "backup", "list", "--backup-to", filepath.Join(s.Dir, "backups"))

	use(current)
	s.restartAll(t)
}

// statusContains reports whether the cluster status contains text.
func statusContains(t *testing.T, f *cmdtest.Cluster, text string) bool {
	t.Helper()
	return strings.Contains(f.Hawser(t, "", "cluster", "status", "-o", "json").Stdout, text)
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
		f.Want(t, 0, name, slices.Concat(args[:2], []string{"--timeout", "2m"}, args[2:])...)
	}
}
