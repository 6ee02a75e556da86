// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// saveCopy copies the data directory of the stopped node i. The returned function restores the
// copy.
func saveCopy(t *testing.T, c *hawsertest.Cluster, i int) (putBack func()) {
	t.Helper()
	dir, kept := c.Config(i).DataDir, filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(kept, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return func() {
		c.Wipe(i)
		if err := os.CopyFS(dir, os.DirFS(kept)); err != nil {
			t.Fatal(err)
		}
		private(t, dir)
	}
}

// private removes the group and world permissions that copying may have added.
func private(t *testing.T, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return os.Chmod(path, 0o700)
		}
		return os.Chmod(path, 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// wantStop waits until node i halts for reason, and checks that a later start fails for the same
// reason.
func wantStop(t *testing.T, c *hawsertest.Cluster, i int, reason halt.Reason) {
	t.Helper()
	select {
	case <-c.Node(i).Done():
	case <-time.After(30 * time.Second):
		t.Fatalf("node %d goes on", i+1)
	}
	stopped, ok := errors.AsType[*halt.Error](c.Node(i).Err())
	if !ok || stopped.Reason != reason {
		t.Fatalf("node %d stopped with %v", i+1, c.Node(i).Err())
	}
	c.Kill(i)
	wantHalt(t, c.Config(i), reason)
}

func saveStates(t *testing.T, c *hawsertest.Cluster, agent string, n int) {
	t.Helper()
	a := c.Client().Agent(agent)
	for i := range n {
		if _, err := a.Save(t.Context(), fmt.Appendf(nil, "%s %d", agent, i+1)); err != nil {
			t.Fatal(err)
		}
	}
}

// If a node starts from an old copy of its data directory, the other members detect that it has
// lost acknowledged entries, even if they have restarted since. The node halts permanently, and the
// other nodes continue.
func TestNode_OldCopyIsRefused(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		saveStates(t, c, "a", 3)
		c.Stop(1)
		putBack := saveCopy(t, c, 1)
		c.Restart(1)
		saveStates(t, c, "b", 20)
		reached := metric(t, c.Node(0), "hawser_commit_index")
		mark := regexp.MustCompile(fmt.Sprintf(`"%s":{"index":([0-9]+)`, c.Node(1).ID()))
		c.Eventually("the others have seen how far node 2 is", func() error {
			for _, i := range []int{0, 2} {
				text, err := os.ReadFile(filepath.Join(c.Config(i).DataDir, "marks"))
				found := mark.FindSubmatch(text)
				if err != nil || found == nil {
					return fmt.Errorf("node %d: %q, %w", i+1, text, err)
				}
				if index, err := strconv.ParseFloat(string(found[1]), 64); err != nil || index < reached {
					return fmt.Errorf("node %d knows that it had entry %s, not yet %.0f: %w", i+1, found[1], reached, err)
				}
			}
			return nil
		})
		for i := range 3 {
			c.Stop(i)
		}
		putBack()
		for i := range 3 {
			c.StartNode(i)
		}
		wantStop(t, c, 1, halt.RolledBack)
		for _, i := range []int{0, 2} {
			c.AwaitReady(i)
		}
		saveStates(t, c, "c", 1)
	})
}

// If a quorum loses acknowledged saves and no running member notices, the cluster continues without
// those saves. When the one node that still has the saves returns, it halts. Its directory is
// unchanged, so the saved states can be recovered from it.
func TestNode_KeepsWhatTheClusterLost(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		saveStates(t, c, "a", 3)
		c.Stop(1)
		putBack := saveCopy(t, c, 1)
		c.Stop(2) // stop node 2 first, so that it records no progress of node 1 beyond the copy
		c.Restart(1)
		saveStates(t, c, "lost", 20)
		c.Kill(0)
		c.Stop(1)
		putBack()
		c.StartNode(1)
		c.StartNode(2)
		c.AwaitReady(1)
		c.AwaitReady(2)
		// Of two conflicting histories, the node with the older term halts. On a busy machine the
		// lost history may have a high term, so wait until the cluster's term is higher.
		_, lostTerm := consensus.ReadCommitIndex(disk.OS, c.Config(0).DataDir)
		c.Eventually("the cluster is in a newer term than the lost saves", func() error {
			status, err := c.Client().Cluster().Status(t.Context())
			if err == nil && status.Term <= lostTerm {
				err = c.Client().Cluster().TransferLeadership(t.Context(), "")
				err = errors.Join(fmt.Errorf("term %d, not after %d", status.Term, lostTerm), err)
			}
			return err
		})
		saveStates(t, c, "later", 30)

		c.StartNode(0)
		wantStop(t, c, 0, halt.Contradicted)

		for range 2 { // the second iteration shows that the first did not modify the directory
			node, err := recovery.Open(t.Context(), disk.OS, c.Config(0).DataDir, t.TempDir(), nil, nil)
			if err != nil {
				t.Fatal(err)
			}
			if n := node.Machine.Info().Agents; n != 2 {
				t.Errorf("it has %d agents, want a and lost", n)
			}
			if node.Committed == 0 || node.Last < node.Committed {
				t.Errorf("committed %d, last %d", node.Committed, node.Last)
			}
			if err := node.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}
