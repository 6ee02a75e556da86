// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package year

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// keyCounts is the number of a store's keys by their first byte, which names the table; see
// fsm/table/keys.go.
type keyCounts map[string]int

// auditTable is the table that contains the audit log.
const auditTable = "m"

// countKeys reads the store of a stopped node.
func countKeys(t *testing.T, dataDir string) keyCounts {
	t.Helper()
	_, db, err := engine.OpenStoreDir(filepath.Join(dataDir, "state"), engine.Options{ReadOnly: true})
	cmdtest.NoError(t, err)
	keys, err := db.Iter([]byte{0}, []byte{0xff})
	cmdtest.NoError(t, err)
	counts := keyCounts{}
	for keys.Next() {
		counts[string(keys.Key()[:1])]++
	}
	cmdtest.NoError(t, errors.Join(keys.Close(), db.Discard()))
	return counts
}

// checkLevel fails if a table has grown beyond its earlier level. The margin covers the timing of
// batches and of the cleanup. A table that never removes keys grows to four times its level.
func (k keyCounts) checkLevel(t *testing.T, level keyCounts, month int) {
	t.Helper()
	perRound := 2 * *customers // in both shops
	for prefix, got := range k {
		limit := level[prefix]*5/4 + 2*perRound
		if got > limit {
			t.Errorf("month %d: table %q has %d keys, want at most %d; month %d had %d", month, prefix, got, limit, levelMonth, level[prefix])
		}
	}
}

// monthCosts holds the CPU time of all nodes in one month, and the sizes at its end.
type monthCosts struct {
	cpu  time.Duration
	keys int
	// storeBytes and logBytes are the means of the nodes.
	storeBytes, logBytes, backupBytes float64
}

// cpuTime returns the CPU time of all nodes since the cluster's start.
func (c *cluster) cpuTime() time.Duration {
	sum := c.endedCPU
	for i := range c.Nodes() {
		sum += procfs.CPUTime(c.Process(i).PID())
	}
	return sum
}

func (c *cluster) costs(t *testing.T, cpuBefore time.Duration, keys keyCounts) monthCosts {
	t.Helper()
	m := monthCosts{cpu: c.cpuTime() - cpuBefore, backupBytes: folderBytes(t, c.backups)}
	for _, count := range keys {
		m.keys += count
	}
	nodes := float64(len(c.Nodes()))
	for _, n := range c.Nodes() {
		m.storeBytes += folderBytes(t, filepath.Join(n.Dir, "state")) / nodes
		m.logBytes += folderBytes(t, filepath.Join(n.Dir, "wal")) / nodes
	}
	return m
}

// folderBytes returns the total size of the files below dir, which a node may be changing.
func folderBytes(t *testing.T, dir string) (sum float64) {
	t.Helper()
	cmdtest.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if path != dir && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		sum += float64(info.Size())
		return nil
	}))
	return sum
}

func formatCosts(costs []monthCosts) string {
	var text strings.Builder
	text.WriteString("| month | CPU time of three nodes | keys | a node's store | a node's Raft log | backups |\n|---|---|---|---|---|---|\n")
	for i, m := range costs {
		fmt.Fprintf(&text, "| %d | %.1f s | %d | %.1f MB | %.0f MB | %.1f MB |\n",
			i+1, m.cpu.Seconds(), m.keys, m.storeBytes/1e6, m.logBytes/1e6, m.backupBytes/1e6)
	}
	return text.String()
}
