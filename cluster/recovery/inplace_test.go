// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil"
)

// A directory that is recovered in place serves the old data, and keeps a quarantined copy. Empty
// nodes with the original flags join it, although --join lists the nodes under other names.
func TestBootstrapInPlace(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) {
		var names []string
		for _, addr := range cfg.Join {
			names = append(names, strings.Replace(addr, "127.0.0.1", "localhost", 1))
		}
		cfg.Join = names
	}))
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte("kept")); err != nil {
		t.Fatal(err)
	}
	survivor := c.KillLeader()
	for i := range 3 {
		if i != survivor {
			c.Kill(i)
			c.Wipe(i)
		}
	}
	dir := c.Config(survivor).DataDir
	found, err := recovery.Compare(t.Context(), disk.OS, []string{dir}, dir, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	created, err := found.Best().BootstrapInPlace(c.Config(survivor).Name)
	if err := errors.Join(err, found.Close()); err != nil {
		t.Fatal(err)
	}
	if again, isRecovered, err := recovery.Resume(disk.OS, dir); err != nil || !isRecovered || again != created {
		t.Errorf("Resume = %+v, %v, %v; want %+v", again, isRecovered, err, created)
	}
	for i := range 3 {
		c.StartNode(i)
	}
	c.Eventually("the empty nodes have joined", func() error {
		if members, err := c.Client().Cluster().Members(t.Context()); err != nil || len(members) != 3 {
			return errors.Join(fmt.Errorf("%d members", len(members)), err)
		}
		return nil
	})
	if cp, err := c.Client().Agent("a").Restore(t.Context()); err != nil || string(cp.State) != "kept" {
		t.Errorf("restored %q, %v", cp.State, err)
	}
	old, err := recovery.Open(t.Context(), disk.OS, created.OldData, t.TempDir(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	if agents := old.Machine.Info().Agents; agents != 1 || old.Closed == nil {
		t.Errorf("the old data has %d agents, quarantine %v", agents, old.Closed)
	}
}
