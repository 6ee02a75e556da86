// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Claim: for any appends, also after reopening, a file has the same contents and size with and
// without pre-zeroing.
func TestPrezeroFile_ChangesNoBytes(t *testing.T) {
	const size = 2 << 20
	random := rand.New(rand.NewPCG(1, 2))
	dir, segments := t.TempDir(), walFS{disk.OS}
	f, err := segments.Create(dir, "log", size)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	want := make([]byte, size)
	for end := 0; end < size; {
		p := make([]byte, min(1+random.IntN(4<<random.IntN(16)), size-end))
		for i := range p {
			p[i] = byte(random.Uint32())
		}
		if n, err := f.WriteAt(p, int64(end)); n != len(p) || err != nil {
			t.Fatalf("write %d bytes at %d: %d, %v", len(p), end, n, err)
		}
		copy(want[end:], p)
		end += len(p)
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(dir, "log")); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("after %d bytes the file has %d, or others (%v)", end, len(got), err)
		}
		if random.IntN(16) > 0 {
			continue
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if f, err = segments.OpenWriter(dir, "log"); err != nil {
			t.Fatal(err)
		}
	}
}

// Claim: most short appends land on pre-zeroed space, and long appends cause no zeros to be
// written.
func TestPrezeroFile_ZeroesAfterShortAppends(t *testing.T) {
	for _, tt := range []struct {
		name             string
		lengths          []int
		appends, written int
	}{
		{"short", []int{1 << 10}, 1000, 2 * 1000 << 10},
		{"long", []int{maxPrezeroAppend + 1}, 10, 10 * (maxPrezeroAppend + 1)},
		{"short between long", []int{prezeroBytes, 1 << 10}, 40, 20 * (prezeroBytes + 1<<10)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			counted := &counts{}
			f, err := walFS{hooked(counted.hook)}.Create(t.TempDir(), "log.wal", 8<<20)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			at := 0
			for i := range tt.appends {
				n, err := f.WriteAt(make([]byte, tt.lengths[i%len(tt.lengths)]), int64(at))
				if err != nil {
					t.Fatal(err)
				}
				at += n
			}
			if got := int(counted.bytes.Load()); got > tt.written+prezeroBytes || got < tt.written-prezeroBytes {
				t.Errorf("%d bytes were written, want %d", got, tt.written)
			}
		})
	}
}
