// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/hawserdb/hawser/internal/storage/engine"
)

// Claim: only the temporary store of a dead process is removed.
func TestRemoveAbandonedStores(t *testing.T) {
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	t.Setenv("TMP", temp)
	stays := map[string]bool{
		"hawser-chain-killed/lock":        false,
		"hawser-chain-killed/records/1":   false,
		"hawser-chain-starting/lock":      true,
		"hawser-chain-lockless/records/1": true,
		"other/lock":                      true,
		"other/records/1":                 true,
	}
	files := fstest.MapFS{}
	for name := range stays {
		files[name] = &fstest.MapFile{}
	}
	if err := os.CopyFS(temp, files); err != nil {
		t.Fatal(err)
	}
	if err := withStore(nil, func(db *engine.DB) error {
		removeAbandonedStores()
		_, err := os.Stat(db.Dir())
		return err
	}); err != nil {
		t.Errorf("a store in use: %v", err)
	}
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(temp, name)); (err == nil) != want {
			t.Errorf("%s: got %v, want exists=%t", name, err, want)
		}
	}
}
