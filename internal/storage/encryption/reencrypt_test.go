// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Claim: Renew moves plain and outdated files to the newest key while they are in use, loses no
// data, and invalidates older copies. Method: a reader and a writer use files that are re-encrypted
// repeatedly.
func TestRenew_WhileFilesAreUsed(t *testing.T) {
	k := newTestKeys(t, true)
	folder := filepath.Join(k.dir, "state")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	table, stream := filepath.Join(folder, "000001.sst"), filepath.Join(folder, "MANIFEST-000001")
	content := noise(1, 9*blockSize)
	if err := os.WriteFile(table, content, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := k.Open(disk.OS, table)
	if err != nil {
		t.Fatal(err)
	}
	w, err := k.Create(disk.OS, stream)
	if err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	var working sync.WaitGroup
	working.Go(func() {
		p := make([]byte, 3*blockSize)
		for off := 0; ; off = (off + 777) % (5 * blockSize) {
			select {
			case <-stop:
				return
			default:
			}
			if _, err := f.ReadAt(p, int64(off)); err != nil || !bytes.Equal(p, content[off:][:len(p)]) {
				t.Errorf("read at %d: %v", off, err)
				return
			}
		}
	})
	var written []byte
	working.Go(func() {
		for i := uint64(0); ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			part := noise(i, int(i%4000))
			if _, err := w.Write(part); err != nil {
				t.Errorf("write: %v", err)
				return
			}
			if written = append(written, part...); i%10 == 0 {
				if err := w.Sync(); err != nil {
					t.Errorf("sync: %v", err)
				}
			}
		}
	})
	var older []byte
	for i := range 6 {
		if i > 0 {
			if older, err = os.ReadFile(table); err != nil {
				t.Fatal(err)
			}
			if err := k.Next(); err != nil {
				t.Fatal(err)
			}
		}
		share, err := k.Renew(t.Context(), Renewal{Files: []string{"state"}, Transient: []string{"send"}, Rate: flowcontrol.NewThrottle(1<<40, nil)})
		if err != nil || share.Remaining() != 0 || share.Newest == 0 {
			t.Fatalf("%+v, %v", share, err)
		}
	}
	close(stop)
	working.Wait()
	if err := errors.Join(w.Close(), f.Close()); err != nil {
		t.Fatal(err)
	}
	k, err = Load(disk.OS, k.dir, secrets(t, firstKey))
	if err != nil || len(k.ring.Keys) != 1 || k.ring.Plain {
		t.Fatalf("older keys are still there: %v", err)
	}
	for path, want := range map[string][]byte{table: content, stream: written} {
		if got, err := readFileAt(k, path); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s: read %d bytes, want %d, error %v", path, len(got), len(want), err)
		}
	}
	if err := os.WriteFile(table, older, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := readFileAt(k, table); !errors.Is(err, ErrDamaged) {
		t.Fatalf("an older copy is read: %v", err)
	}
}
