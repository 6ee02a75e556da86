// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"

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
