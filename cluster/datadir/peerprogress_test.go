// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Recorded progress never decreases, and survives a restart even if the file's content became
// shorter.
func TestPeerProgress_Persists(t *testing.T) {
	dir := t.TempDir()
	m, err := OpenPeerProgress(disk.OS, dir)
	if err != nil {
		t.Fatal(err)
	}
	m.Learn("n1-00000001", Mark{Index: 7, Term: 2})
	m.Learn("n1-00000001", Mark{Index: 5, Term: 3})
	m.Learn("n2-00000002", Mark{Index: 9})
	if err := m.Save(); err != nil {
		t.Fatal(err)
	}
	m.Retain([]string{"n1-00000001"})
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if m, err = OpenPeerProgress(disk.OS, dir); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = m.Close() }()
	if got := m.Of("n1-00000001"); got != (Mark{Index: 7, Term: 3}) {
		t.Errorf("n1 is at %+v", got)
	}
	if got := m.Of("n2-00000002"); got != (Mark{}) {
		t.Errorf("n2, which was forgotten, is at %+v", got)
	}
}

// A file that a crash truncated or corrupted counts as empty.
func TestPeerProgress_DamagedFileIsIgnored(t *testing.T) {
	dir := t.TempDir()
	m, err := OpenPeerProgress(disk.OS, dir)
	if err != nil {
		t.Fatal(err)
	}
	m.Learn("n1-00000001", Mark{Index: 7, Term: 2})
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, marksFileName)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for at := range text[:len(text)-1] { // the final newline is never read
		changed := append([]byte{}, text...)
		changed[at] ^= 1
		for _, bytes := range [][]byte{changed, text[:at]} {
			if known := decodeMarks(bytes); len(known) != 0 {
				t.Fatalf("from %q: %v", bytes, known)
			}
		}
	}
}
