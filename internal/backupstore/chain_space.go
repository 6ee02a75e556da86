// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// spaceFactor estimates the temporary space for each byte of an increment. The store holds one copy,
	// its compactions hold up to one more, and the patch holds the third.
	spaceFactor = 3
	// minSpace covers the files of an empty store.
	minSpace = 1 << 20
)

// checkSpace returns an error if the temporary directory is too small for the increments that follow the
// given offset. It reads the increments only if their sizes exceed the space and s selects a part of them.
func (r *chainReader) checkSpace(ctx context.Context, offset uint64, s increment.Selection) error {
	dir := os.TempDir()
	free, _, err := disk.Space(disk.OS, dir)
	if err != nil {
		return nil //nolint:nilerr // not every file system reports its space, and a write reports a full disk
	}
	var files []File
	var size int64
	for next := r.candidates(offset); len(next) > 0; next = r.candidates(next[0].To) {
		files, size = append(files, next[0]), size+next[0].Size
	}
	need := func() uint64 { return spaceFactor*uint64(size) + minSpace } //nolint:gosec // a size is not negative
	if need() > free && s != (increment.Selection{}) {
		selected, err := r.selectedBytes(ctx, files, s)
		if err != nil {
			return err
		}
		size = min(size, selected)
	}
	if need() <= free {
		return nil
	}
	return fmt.Errorf("the increments need about %s of temporary space, but %s has only %s free; set TMPDIR to a directory with more space",
		megabytes(need()), dir, megabytes(free))
}

// selectedBytes returns the size of the records in files that s selects. It ignores damage, which
// [chainReader.applyNext] reports with the last good backup.
func (r *chainReader) selectedBytes(ctx context.Context, files []File, s increment.Selection) (size int64, _ error) {
	for _, f := range files {
		if err := withIncrement(ctx, r.place, f, r.secrets, func(in *increment.Reader) error {
			for rec, err := range in.Records() {
				if err := errors.Join(err, ctx.Err()); err != nil {
					return err
				}
				if s.Needs(rec) {
					size += int64(len(rec.Key) + len(rec.Value))
				}
			}
			return nil
		}); err != nil && !errors.Is(err, hawser.ErrCorrupt) {
			return 0, err
		}
	}
	return size, nil
}

func megabytes(n uint64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }

// explainFull replaces an error that a full temporary directory has caused. The store would describe it as
// the failure of a node.
func explainFull(err error) error {
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok || !halt.Full(errno) {
		return err
	}
	return fmt.Errorf("the temporary directory %s became full while the increments were applied: %w; set TMPDIR to a directory with more space", os.TempDir(), errno)
}
