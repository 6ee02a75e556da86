// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/atomicfile"
)

// ownedDirectory is a backup directory whose new files belong to the directory's owner, even if root
// runs the command. The nodes must read those files to continue a chain and to purge agents.
type ownedDirectory struct{ backupstore.Directory }

// Create implements [backupstore.Place].
func (d ownedDirectory) Create(ctx context.Context, name string) (backupstore.Upload, error) {
	up, err := d.Directory.Create(ctx, name)
	if f, ok := up.(*atomicfile.Partial); ok {
		(&cmdutil.PartialFile{Partial: f}).UseDirectoryOwner()
	}
	return up, err
}

// findDataDirectory returns the data directory of a node that store is, or that it directly contains, as a
// folder does. It returns "" if there is none.
func findDataDirectory(store backupstore.Place) string {
	dir, ok := store.(ownedDirectory)
	if !ok {
		return ""
	}
	root := string(dir.Directory)
	for _, pattern := range []string{"node.json", "*/node.json"} {
		if found, _ := fs.Glob(os.DirFS(root), pattern); len(found) > 0 { // Glob fails only for an invalid pattern
			return filepath.Join(root, filepath.Dir(found[0]))
		}
	}
	return ""
}
