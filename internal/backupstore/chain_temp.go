// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// A temporary store's directory has these entries. Its process takes the lock before it creates the store.
const lockName, storeName = "lock", "records"

// makeStoreDir creates the directory of a temporary store, which stays locked until remove is called.
func makeStoreDir() (dir string, remove func() error, err error) {
	if dir, err = os.MkdirTemp("", tempPattern); err != nil {
		return "", nil, err
	}
	lock, err := disk.OS.OpenInside(dir, lockName, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	_ = lock.Lock() // on a file system without locks, isAbandoned cannot take the lock either
	return dir, func() error {
		// The store goes first, so that a kill cannot leave it without its lock file.
		return errors.Join(os.RemoveAll(filepath.Join(dir, storeName)), lock.Close(), os.RemoveAll(dir))
	}, nil
}

// removeAbandonedStores removes the temporary stores of killed processes. It ignores errors, because
// the caller does not depend on it, and the directories may belong to other users.
func removeAbandonedStores() {
	entries, _ := os.ReadDir(os.TempDir())
	for _, e := range entries {
		dir := filepath.Join(os.TempDir(), e.Name())
		if e.IsDir() && strings.HasPrefix(e.Name(), tempPattern) && isAbandoned(dir) {
			_ = os.RemoveAll(dir)
		}
	}
}

func isAbandoned(dir string) bool {
	if _, err := os.Lstat(filepath.Join(dir, storeName)); err != nil {
		return false // its process may be about to take the lock
	}
	lock, err := disk.OS.OpenInside(dir, lockName, os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer func() { _ = lock.Close() }()
	return lock.Lock() == nil
}
