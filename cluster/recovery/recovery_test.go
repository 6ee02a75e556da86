// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// If a node's log is damaged in the middle, Open recovers the entries before the damage and reports
// the damage.
func TestOpen_DamagedLog(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	for _, agent := range []string{"before", "at-the-damage", "after"} {
		if _, err := c.Client().Agent(agent).Save(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	c.Kill(0)
	dir := c.Config(0).DataDir
	damage(t, dir, "at-the-damage")
	node, err := recovery.Open(t.Context(), disk.OS, dir, t.TempDir(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if agents := node.Machine.Info().Agents; agents != aged.TotalAgents(1) || node.Damage == nil || node.Last >= node.Committed {
		t.Errorf("%d agents, up to entry %d of %d, damage %v", agents, node.Last, node.Committed, node.Damage)
	}
	if err := node.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "quarantined")); err == nil {
		t.Error("the directory was changed")
	}
}

// damage changes one byte of the log at the position of text.
func damage(t *testing.T, dir, text string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(data, []byte(text))
		if at < 0 {
			continue
		}
		data[at] ^= 1
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("%q is not in the log", text)
}
