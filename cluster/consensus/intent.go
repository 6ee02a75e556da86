// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// intentFile marks a checkpoint install in progress. An install has two atomic, durable steps: it
// swaps the state, and then empties the log, which precedes the checkpoint or conflicts with it. A
// crash between the steps leaves a log that does not match the state, which looks exactly like
// corruption. So the intent is written first, and the next start completes the install.

const intentFile = "swap-intent"

func intentPath(dir string) string { return filepath.Join(dir, intentFile) }

// writeIntent durably records that the state is about to be replaced by the checkpoint at id.
func writeIntent(files disk.FS, dir string, id entryID) error {
	text := fmt.Appendf(nil, "%d %d", id.index, id.term)
	return disk.WriteFile(files, intentPath(dir), appendCRC(text))
}

// removeIntent durably removes the intent file.
func removeIntent(files disk.FS, dir string) error {
	if err := files.Remove(intentPath(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return disk.SyncDir(files, dir)
}

// readIntent returns the zero entryID if there is no intent.
func readIntent(files disk.FS, dir string) (entryID, error) {
	b, err := disk.ReadFile(files, intentPath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return entryID{}, nil
	}
	if err != nil {
		return entryID{}, err
	}
	id, err := decodeIntent(b)
	if err != nil {
		return entryID{}, damaged(intentPath(dir), "%w", err)
	}
	return id, nil
}

func decodeIntent(b []byte) (entryID, error) {
	if len(b) < 4 {
		return entryID{}, errors.New("cut short")
	}
	if err := checkCRC(b); err != nil {
		return entryID{}, err
	}
	var id entryID
	if n, err := fmt.Sscanf(string(b[:len(b)-4]), "%d %d", &id.index, &id.term); err != nil || n != 2 {
		return entryID{}, fmt.Errorf("not an entry: %w", err)
	}
	return id, nil
}
