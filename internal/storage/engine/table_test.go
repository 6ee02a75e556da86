// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// countedFile counts writes.
type countedFile struct {
	vfs.File
	writes int
}

func (f *countedFile) Write(b []byte) (int, error) {
	f.writes++
	return f.File.Write(b)
}

// Claim: table writes are buffered, and the buffer is flushed before Sync, Stat and Close.
func TestTableFile_BuffersWrites(t *testing.T) {
	fs := vfs.NewMem()
	for name, end := range map[string]func(*tableFile) error{
		"sync":      (*tableFile).Sync,
		"sync data": (*tableFile).SyncData,
		"sync to":   func(f *tableFile) error { _, err := f.SyncTo(1); return err },
		"stat":      func(f *tableFile) error { _, err := f.Stat(); return err },
		"close":     (*tableFile).Close,
	} {
		under, err := fs.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		counted := &countedFile{File: under}
		f := &tableFile{File: counted}
		for range 48 { // 1.5 times the buffer size
			if _, err := f.Write(make([]byte, 4<<10)); err != nil {
				t.Fatal(err)
			}
		}
		if err := end(f); err != nil {
			t.Fatal(err)
		}
		info, err := fs.Stat(name)
		if err != nil || info.Size() != 48*4<<10 || counted.writes != 2 {
			t.Errorf("%s: %v, %d bytes in %d writes", name, err, info.Size(), counted.writes)
		}
	}
}
