// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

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

// Mark is a lower bound on a node's progress. The node's log contained the committed entry Index,
// and the node had reached the Raft term Term. If the node later reports less progress, its
// directory was restored from an old copy.
type Mark struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

// Behind reports whether m has a lower index or a lower term than known.
func (m Mark) Behind(known Mark) bool { return m.Index < known.Index || m.Term < known.Term }

// PeerProgress records the progress of the other members across restarts. It is stored in the file
// "marks", which is written in place without fsync. A power failure may revert or lose the file,
// which only reduces this node's knowledge. It is safe for concurrent use.
type PeerProgress struct {
	file disk.File
	// saving is held while the file is written. It guards saved, the file's current content.
	saving sync.Mutex
	saved  map[string]Mark

	mu    sync.Mutex // guards known
	known map[string]Mark
}

const marksFileName = "marks"

// OpenPeerProgress opens the progress file in the data directory dir. An invalid file counts as empty.
func OpenPeerProgress(files disk.FS, dir string) (*PeerProgress, error) {
	f, err := files.OpenFile(filepath.Join(dir, marksFileName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	m := &PeerProgress{file: f, known: decodeMarks(text)}
	m.saved = maps.Clone(m.known)
	return m, nil
}

// ReadPeerProgress returns the progress recorded in the data directory dir, without modifying the
// directory.
func ReadPeerProgress(files disk.FS, dir string) map[string]Mark {
	text, err := disk.ReadFile(files, filepath.Join(dir, marksFileName))
	if err != nil {
		return map[string]Mark{} // earlier versions do not write the file
	}
	return decodeMarks(text)
}

// Of returns the log index and term that a node is known to have reached, or zero if they are
// unknown.
func (m *PeerProgress) Of(id string) Mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.known[id]
}

// Learn records that a node has reached mark. Recorded progress never decreases.
func (m *PeerProgress) Learn(id string, mark Mark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old, exists := m.known[id]
	if exists || len(m.known) < maxBook {
		m.known[id] = Mark{Index: max(old.Index, mark.Index), Term: max(old.Term, mark.Term)}
	}
}

// Retain drops the progress of all nodes except ids.
func (m *PeerProgress) Retain(ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.known, func(id string, _ Mark) bool { return !slices.Contains(ids, id) })
}

// Save writes the file if the progress has changed. Concurrent readers do not wait for the disk.
func (m *PeerProgress) Save() error {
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
		return fmt.Errorf("save the progress of the other members: %w", err)
	}
	m.saved = known
	return nil
}

// Close saves the recorded progress of the other members and closes the file.
func (m *PeerProgress) Close() error { return errors.Join(m.Save(), m.file.Close()) }

// encodeMarks encodes the recorded progress of the other members. It returns a header line with the
// checksum and the length, followed by the JSON body. Readers ignore any trailing bytes left by an
// earlier, longer write.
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
