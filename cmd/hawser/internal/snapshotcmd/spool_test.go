// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// shrinkingDisk describes a file system of 100 chunks. Eight are free, and one less after each check.
func shrinkingDisk() spaceFunc {
	free := uint64(9)
	return func(string) (uint64, uint64, error) {
		free--
		return free * spoolChunk, 100 * spoolChunk, nil
	}
}

// Claim: a spool stops before it uses the last 5 % of a disk, names the remedy, and leaves no file.
func TestSpool_StopsBeforeTheDiskIsFull(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	fits, err := newSpool(bytes.NewReader(make([]byte, 3*spoolChunk)), shrinkingDisk())
	cmdtest.NoError(t, err)
	cmdtest.NoError(t, fits.Close())
	_, err = newSpool(bytes.NewReader(make([]byte, 3*spoolChunk+1)), shrinkingDisk())
	if err == nil || !strings.Contains(err.Error(), "set TMPDIR") {
		t.Errorf("got %v, want an error that names TMPDIR", err)
	}
	if left := cmdtest.FilesIn(t, dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
