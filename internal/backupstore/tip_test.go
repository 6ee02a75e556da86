// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"context"
	"errors"
	"io/fs"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// foreignFiles is a directory whose files belong to another user.
type foreignFiles struct{ backupstore.Directory }

func (foreignFiles) Open(_ context.Context, name string) (backupstore.Content, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
}

// An archive of another user ends the chain without an error, so the node writes a new archive instead
// of failing every increment.
func TestFindTip_ArchiveOfAnotherUser(t *testing.T) {
	now := time.Now()
	f, _ := backupstore.NewFile(backupstore.Name("0123abcd", now), 1)
	noKeys := func(context.Context) (encryption.Secrets, error) { return nil, nil }
	tip, err := backupstore.FindTip(t.Context(), foreignFiles{}, backupstore.Listing{Archives: []backupstore.File{f}}, now, backupstore.Tip{}, noKeys)
	if err != nil || tip.Base != f || tip.Position.Offset != 0 || !errors.Is(tip.Unreadable, fs.ErrPermission) {
		t.Errorf("got %+v, %v", tip, err)
	}
}
