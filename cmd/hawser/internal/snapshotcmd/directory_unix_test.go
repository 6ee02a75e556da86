// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package snapshotcmd

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// A backup that root writes belongs to the owner of the directory, unless all users can write there.
func TestOwnedDirectory(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change the owner of a file")
	}
	const nodeUser = 4321
	for mode, want := range map[os.FileMode]uint32{0o700: nodeUser, 0o777: 0} {
		dir, name := t.TempDir(), backupstore.Name("0123abcd", time.Now())
		cmdtest.NoError(t, os.Chown(dir, nodeUser, nodeUser))
		cmdtest.NoError(t, os.Chmod(dir, mode))
		store, _, err := locate(nil, dir)
		cmdtest.NoError(t, err)
		cmdtest.NoError(t, backupstore.Write(t.Context(), store, name, nil, func(io.Writer) error { return nil }))
		info, err := os.Stat(filepath.Join(dir, name))
		cmdtest.NoError(t, err)
		if owner, ok := info.Sys().(*syscall.Stat_t); !ok || owner.Uid != want {
			t.Errorf("in a directory with mode %v, the file has the status %+v; want the owner %d", mode, owner, want)
		}
	}
}
