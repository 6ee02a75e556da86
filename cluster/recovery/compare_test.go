// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// scatter produces data directories that are at different points of the log. It kills nodes one by
// one, with a save before each kill, as long as a quorum remains. It then kills the rest, and
// returns the directories and the last acknowledged revision.
func scatter(t *testing.T, n int) (dirs []string, acknowledged hawser.Revision) {
	t.Helper()
	c := hawsertest.StartCluster(t, n)
	for i := range n {
		dirs = append(dirs, c.Config(i).DataDir)
	}
	// Connect to node 0, which is killed last. Use a long timeout, because elections are slow on a
	// busy machine.
	patient, err := client.Dial(client.Config{Endpoints: []string{c.Endpoint(0)}, RequestTimeout: 5 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer patient.Close()
	log := patient.Agent("log")
	for alive := n; ; alive-- {
		for range 3 {
			v, err := log.Save(t.Context(), []byte("entry"))
			if err != nil {
				t.Fatal(err)
			}
			acknowledged = v.Revision
		}
		if alive == n/2+1 {
			for i := range alive {
				c.Kill(i)
			}
			return dirs, acknowledged
		}
		c.Kill(alive - 1)
	}
}

// subsets returns every non-empty subset of all.
func subsets[T any](all []T) (found [][]T) {
	for mask := 1; mask < 1<<len(all); mask++ {
		var some []T
		for i, one := range all {
			if mask&(1<<i) != 0 {
				some = append(some, one)
			}
		}
		found = append(found, some)
	}
	return found
}

// wantBest checks that c picks the most complete directory. It also checks that c reports no
// possible loss exactly when the absent voters are fewer than a quorum, and that no data is lost in
// that case.
func wantBest(t *testing.T, c *recovery.Comparison, voters int, acknowledged hawser.Revision) {
	t.Helper()
	best := c.Best().Machine.Info().Revision
	var names []string
	for _, n := range c.Nodes {
		names = append(names, n.ID)
		if has := n.Machine.Info().Revision; has > best {
			t.Errorf("%s is at revision %d, and the best at %d", n.ID, has, best)
		}
	}
	loss, err := c.Loss()
	if err != nil {
		t.Fatal(err)
	}
	if enough := voters-len(c.Nodes) < voters/2+1; loss.Nothing != enough || len(loss.Absent) != voters-len(c.Nodes) || len(loss.Apart) > 0 {
		t.Errorf("of %d voters %v are here: %+v", voters, names, loss)
	}
	if loss.Nothing && best < acknowledged {
		t.Errorf("%v: revision %d was acknowledged, the best copy ends at %d, and nothing is said to be lost", names, acknowledged, best)
	}
	if loss.Known > 0 && loss.Known <= c.Best().Last {
		t.Errorf("%v: entry %d is said to be lost, and the best copy reaches %d", names, loss.Known, c.Best().Last)
	}
}

// Claim: for every subset of five directories, the best one is picked and the reported loss is
// correct.
func TestCompare_EverySubsetOfFive(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	dirs, acknowledged := scatter(t, 5)
	all, err := recovery.Compare(t.Context(), disk.OS, dirs, t.TempDir(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := all.Close(); err != nil {
			t.Error(err)
		}
	}()
	if first, last := all.Nodes[0].Last, all.Nodes[4].Last; first <= last {
		t.Fatalf("all directories end at entry %d: there is nothing to choose", first)
	}
	for _, some := range subsets(all.Nodes) {
		slices.Reverse(some)
		wantBest(t, recovery.Among(some...), 5, acknowledged)
	}
}

// Claim: every subset of three directories can bootstrap a replacement cluster with all data of the
// best directory. The old directories are quarantined with an error that names them.
func TestBootstrap_EverySubsetOfThree(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	dirs, acknowledged := scatter(t, 3)
	for _, some := range subsets(dirs) {
		found, err := recovery.Compare(t.Context(), disk.OS, some, t.TempDir(), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		wantBest(t, found, 3, acknowledged)
		before, ids := found.Best().Machine.Info(), []string{}
		for _, n := range found.Nodes {
			ids = append(ids, n.ID)
		}
		into := filepath.Join(t.TempDir(), "new")
		founded, err := found.Bootstrap(into, "new")
		if err := errors.Join(err, found.Close()); err != nil {
			t.Fatal(err)
		}
		next, err := recovery.Open(t.Context(), disk.OS, into, t.TempDir(), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		info := next.Machine.Info()
		meta, err := next.Machine.Meta()
		if err != nil {
			t.Fatal(err)
		}
		members, err := consensus.ConfigurationOf(meta)
		if err != nil {
			t.Fatal(err)
		}
		if info.Revision != before.Revision || info.Agents != 1 || info.Continues != before.ClusterID || info.ClusterID != founded.Cluster ||
			info.Generation <= before.Generation || !slices.Equal(members.Voters(), []string{founded.Node}) {
			t.Errorf("of %v at %+v became %+v with the members %+v", ids, before, info, members)
		}
		if err := next.Close(); err != nil {
			t.Error(err)
		}
		for _, dir := range some {
			err := consensus.CheckQuarantine(disk.OS, dir)
			closed, ok := errors.AsType[*halt.Error](err)
			if !ok || closed.Reason != halt.Superseded || !slices.ContainsFunc(ids, func(id string) bool { return strings.Contains(err.Error(), "node "+id) }) {
				t.Errorf("%s: %v", dir, err)
			}
			if err := os.Remove(filepath.Join(dir, consensus.QuarantineFile)); err != nil {
				t.Error(err)
			}
		}
	}
}

// Claim: an unusable directory causes an error that names it and gives a remedy, and nothing is
// created. Damaged directories are skipped.
func TestCompare_UnusableDirectories(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	here, other := hawsertest.StartCluster(t, 1), hawsertest.StartCluster(t, 1)
	for _, c := range []*hawsertest.Cluster{here, other} {
		if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	wantErr := func(text string, dirs ...string) {
		t.Helper()
		found, err := recovery.Compare(t.Context(), disk.OS, dirs, t.TempDir(), nil, nil)
		if stopped, ok := errors.AsType[*halt.Error](err); !ok || found != nil || stopped.Reason != halt.Damaged && stopped.Hint == "" || !strings.Contains(err.Error(), text) {
			t.Errorf("%v: %v", dirs, err)
		}
	}
	mine, theirs := here.Config(0).DataDir, other.Config(0).DataDir
	wantErr("in use", mine)
	here.Kill(0)
	other.Kill(0)
	wantErr("belongs to cluster", mine, theirs)
	wantErr("not a node's data directory", mine, t.TempDir())

	lost, empty := compat.Data(t, "4d792ae"), compat.Data(t, "4d792ae")
	tables, err := filepath.Glob(filepath.Join(lost, "state", "*", "MANIFEST-*"))
	if err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}
	for _, table := range tables {
		if err := os.WriteFile(table, []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	wantErr("restore the newest backup", lost)
	found, err := recovery.Compare(t.Context(), disk.OS, []string{lost, empty}, t.TempDir(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(found.Damaged) != 1 || found.Damaged[0].Dir != lost || found.Best().Dir != empty {
		t.Errorf("%+v", found)
	}
	if err := found.Close(); err != nil {
		t.Error(err)
	}
}

// Claim: a directory written by release 0.0.1 can be recovered. It belonged to one of three killed
// nodes, and holds three saves and a message.
func TestBootstrap_ReleasedDirectory(t *testing.T) {
	t.Parallel()
	found, err := recovery.Compare(t.Context(), disk.OS, []string{compat.Data(t, "4d792ae")}, t.TempDir(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if loss, err := found.Loss(); err != nil || loss.Nothing || len(loss.Voters) != 3 || len(loss.Absent) != 2 {
		t.Errorf("%+v, %v", loss, err)
	}
	c := hawsertest.PrepareCluster(t, 1)
	_, err = found.Bootstrap(c.Config(0).DataDir, c.Config(0).Name)
	if err := errors.Join(err, found.Close()); err != nil {
		t.Fatal(err)
	}
	c.Restart(0)
	cp, err := c.Client().Agent("crew/a").Restore(t.Context())
	if err != nil || string(cp.State) != "two\n" || cp.Version.Number != 2 || len(cp.Messages) != 1 {
		t.Errorf("%q, %+v, %v", cp.State, cp, err)
	}
	if _, err := c.Client().Agent("crew/a").Save(t.Context(), []byte("three"), client.Overwrite()); err != nil {
		t.Error(err)
	}
}
