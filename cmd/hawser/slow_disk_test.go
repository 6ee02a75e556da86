// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/jepsen/faultfs"
)

// Claim: a disk on which each sync takes 300 ms is reported, and saves only become slower. The test
// needs root and FUSE.
func TestDoctor_SlowDisk(t *testing.T) {
	testutil.Long(t)
	disk, err := faultfs.Mount(t.TempDir())
	if err != nil {
		t.Skipf("SKIPPED: nothing can be mounted here: %v", err)
	}
	t.Cleanup(func() { cmdtest.NoError(t, disk.Close()) })
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 1)
	cmdtest.NoError(t, err)
	plan[0].Dir = filepath.Join(disk.Path(), "data")
	c := cmdtest.StartClusterWith(t, dir, plan, nil)
	agent := c.Dial(t, "writer").Agent("a")

	disk.Set(faultfs.Faults{SyncDelay: 300 * time.Millisecond})
	cmdtest.Await(t, "the doctor reports the slow disk", func() bool {
		_, err := agent.Save(t.Context(), []byte("x"), client.Overwrite())
		cmdtest.NoError(t, err)
		return strings.Contains(c.Hawser(t, "", "doctor").Stdout, "disk-slow")
	})
}
