// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/servercmd"
	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// readBackup returns the backup settings of the folder at path. They are zero if the folder has no
// [folder.BackupFile].
func readBackup(ctx context.Context, path string) (cluster.Backup, error) {
	file := filepath.Join(path, folder.BackupFile)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return cluster.Backup{}, nil
	}
	b, err := servercmd.ReadBackupSettings(file)
	if dir, ok := b.To.(backupstore.Directory); ok && !filepath.IsAbs(string(dir)) {
		err = errors.New("backup-to must be an absolute path or the address of a bucket")
	}
	if b.EncryptionKeyFile != "" && !filepath.IsAbs(b.EncryptionKeyFile) {
		err = errors.New("encryption-key-file must be an absolute path")
	}
	if err == nil {
		_, err = encryption.Source{File: b.EncryptionKeyFile}.Read(ctx)
	}
	if err != nil {
		return b, folder.Invalidf("%s: %v", file, err)
	}
	return b, nil
}
