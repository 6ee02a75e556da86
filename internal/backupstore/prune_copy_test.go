// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: three different archives stay while a purge has written a copy and has not removed its original.
func TestPrune_CountsPurgedCopyOnce(t *testing.T) {
	// A file is the second in its name, and the second at which its archive was taken.
	type file struct{ named, taken int }
	for name, c := range map[string]struct {
		files   []file // newest first
		damaged int    // the position of a damaged file, counted from 1
		kept    int
	}{
		"later copy":        {files: []file{{40, 40}, {31, 30}, {30, 30}, {20, 20}, {10, 10}}, kept: 4},
		"two copies":        {files: []file{{41, 40}, {40, 40}, {30, 30}, {29, 30}, {20, 20}, {10, 10}}, kept: 5},
		"copy of the third": {files: []file{{40, 40}, {30, 30}, {20, 20}, {19, 20}, {10, 10}}, kept: 4},
		"damaged copy":      {files: []file{{40, 40}, {31, 30}, {30, 30}, {20, 20}, {10, 10}}, damaged: 2, kept: 4},
		"adjacent archives": {files: []file{{5, 5}, {4, 4}, {3, 3}, {2, 2}, {1, 1}}, kept: 3},
	} {
		dir := backupstore.Directory(t.TempDir())
		for _, f := range c.files {
			err := backupstore.Write(t.Context(), dir, backupstore.Name(ours, noon.Add(time.Duration(f.named)*time.Second)), nil, func(out io.Writer) error {
				w, err := snapshot.NewWriter(out, snapshot.Header{Generation: 1, CreatedAt: noon.Add(time.Duration(f.taken) * time.Second)})
				if err != nil {
					return err
				}
				return w.Close()
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		files, _, err := backupstore.List(t.Context(), dir, ours)
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = backupstore.Prune{Before: noon.Add(time.Hour), Span: time.Hour, Check: func(f backupstore.File, _ bool) error {
			if slices.Index(files, f)+1 == c.damaged {
				return errors.New("damaged")
			}
			return nil
		}}.In(t.Context(), dir, files)
		left, _, listErr := backupstore.List(t.Context(), dir, ours)
		if err = errors.Join(err, listErr); err != nil || !slices.Equal(left, files[:c.kept]) {
			t.Errorf("%s: %d files are left, want %d: %v", name, len(left), c.kept, err)
		}
	}
}
