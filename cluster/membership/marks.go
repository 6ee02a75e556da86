// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Mark says how far a node has come at least: its log had the entry Index, which was
// committed, and its raft the term Term. A node that ever has less was put back from
// an old copy.
type Mark struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

// Behind reports whether a node at m has less than it had at known.
func (m Mark) Behind(known Mark) bool { return m.Index < known.Index || m.Term < known.Term }

// Marks remember how far the other members have come, also after a restart. They are
// kept in the file "marks", written in place and without an fsync: a power cut may set
// them back or lose them, which only makes this node know less. They are safe for
// concurrent use.
type Marks struct {
	file disk.File
	// saving is held while the file is written, and guards saved, which is in it.
	saving sync.Mutex
	saved  map[string]Mark

	mu    sync.Mutex // guards known
	known map[string]Mark
}

const marksFileName = "marks"

// OpenMarks opens the marks in the data directory dir. A file that makes no sense
// counts as empty.
func OpenMarks(files disk.FS, dir string) (*Marks, error) {
	f, err := files.OpenFile(filepath.Join(dir, marksFileName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	m := &Marks{file: f, known: decodeMarks(text)}
	m.saved = maps.Clone(m.known)
	return m, nil
}

// ReadMarks returns the marks in the data directory dir, which it does not change.
func ReadMarks(files disk.FS, dir string) map[string]Mark {
	text, err := disk.ReadFile(files, filepath.Join(dir, marksFileName))
	if err != nil {
		return map[string]Mark{} // a node of an earlier version remembers nothing
	}
	return decodeMarks(text)
}

// Of returns what is known of the node id, zeros for nothing.
func (m *Marks) Of(id string) Mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.known[id]
}

// Learn takes up that the node id has come as far as mark. Marks only go up.
func (m *Marks) Learn(id string, mark Mark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old, there := m.known[id]
	if there || len(m.known) < maxBook {
		m.known[id] = Mark{Index: max(old.Index, mark.Index), Term: max(old.Term, mark.Term)}
	}
}

// Retain forgets every node but ids.
func (m *Marks) Retain(ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.known, func(id string, _ Mark) bool { return !slices.Contains(ids, id) })
}

// Save writes the marks if they have changed. Nobody who asks for one waits for the disk.
func (m *Marks) Save() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	known := maps.Clone(m.known)
	m.mu.Unlock()
	if maps.Equal(known, m.saved) {
		return nil
	}
	text, err := encodeMarks(known)
	if err == nil {
		_, err = m.file.WriteAt(text, 0)
	}
	if err != nil {
		return fmt.Errorf("write what is known of the other members: %w", err)
	}
	m.saved = known
	return nil
}

// Close saves the marks and closes the file.
func (m *Marks) Close() error { return errors.Join(m.Save(), m.file.Close()) }

// encodeMarks returns a line with checksum and length, and the marks. Readers
// ignore the rest of an earlier, longer text behind them.
func encodeMarks(known map[string]Mark) ([]byte, error) {
	body, err := json.Marshal(known)
	return fmt.Appendf(nil, "%s %d\n%s\n", checksum(body), len(body), body), err
}

func decodeMarks(text []byte) map[string]Mark {
	known := map[string]Mark{}
	head, body, _ := strings.Cut(string(text), "\n")
	var sum string
	var size int
	if n, _ := fmt.Sscanf(head, "%s %d", &sum, &size); n != 2 || size < 0 || size > len(body) || checksum([]byte(body[:size])) != sum {
		return known
	}
	if json.Unmarshal([]byte(body[:size]), &known) != nil || known == nil {
		return map[string]Mark{}
	}
	return known
}
