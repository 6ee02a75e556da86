// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// content holds the files of a fake engine.
type content map[string][]byte

// tables returns the files of a fake storage engine at the given log index. The engine has n table
// files of size random bytes each, generated from seed.
func tables(index uint64, n, size int, seed byte) content {
	c := content{"CURRENT": fmt.Appendf(nil, "%d %d", index, 3)}
	for i := range n {
		b := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{seed, byte(i)}).Read(b)
		c[fmt.Sprintf("%06d.sst", i+1)] = b
	}
	return c
}

func (c content) bytes() (sum int64) {
	for _, b := range c {
		sum += int64(len(b))
	}
	return sum
}

// checkpoint implements SourceConfig.Checkpoint.
func (c content) checkpoint(dir string) (fsm.Meta, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fsm.Meta{}, err
	}
	for name, b := range c {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return fsm.Meta{}, err
		}
	}
	return readMeta(dir)
}

// readMeta fakes fsm.ReadMeta. Like the engine, it leaves a lock file behind.
func readMeta(dir string) (m fsm.Meta, err error) {
	b, err := os.ReadFile(filepath.Join(dir, "CURRENT"))
	if err != nil {
		return m, err
	}
	_, err = fmt.Sscanf(string(b), "%d %d", &m.Index, &m.Term)
	m.Configuration, m.ConfigurationIndex = []byte("members"), 1
	return m, errors.Join(err, os.WriteFile(filepath.Join(dir, lockName), nil, 0o600))
}

// same asserts that dir holds exactly c.
func (c content) same(t *testing.T, dir string) {
	t.Helper()
	got := content{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.Name() == lockName {
			continue
		}
		f, err := encrypting.Open(disk.OS, filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		size, err := f.Size()
		if err == nil {
			got[e.Name()], err = io.ReadAll(io.NewSectionReader(f, 0, size))
		}
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if !maps.EqualFunc(got, c, bytes.Equal) {
		t.Fatalf("%s holds %d files of %d bytes, not the %d files of %d bytes", dir, len(got), got.bytes(), len(c), c.bytes())
	}
}

// net fakes the other members, with their sources, logs and faults.
type net struct {
	t  *testing.T
	mu sync.Mutex
	// states, sources and logs hold each fake member's engine files, its source of checkpoints and
	// the range of its log. They are keyed by node ID. A node that has no entry in sources is down.
	states  map[string]content
	sources map[string]*Source
	logs    map[string]Log
	asked   []LogRequest
	// chunk is a test hook that may modify or reject a chunk of a file before the chunk is sent.
	chunk func(node, file string, offset int64, b []byte) ([]byte, error)
	// hooking serializes the calls of chunk.
	hooking sync.Mutex
	// manifest is a test hook that may modify a checkpoint's manifest before the manifest is sent.
	manifest func(*Manifest)
}

func newNet(t *testing.T, states map[string]content) *net {
	t.Helper()
	n := &net{t: t, states: states, sources: map[string]*Source{}, logs: map[string]Log{}}
	for node := range states {
		n.up(node)
	}
	t.Cleanup(func() {
		for node := range states {
			n.down(node)
		}
	})
	return n
}

// up starts a fake node as a source of checkpoints. The node has none of its earlier checkpoints.
func (n *net) up(node string) {
	n.t.Helper()
	s, err := NewSource(SourceConfig{
		Dir: filepath.Join(n.t.TempDir(), node), BytesPerSecond: 1 << 40,
		Checkpoint: func(dir string) (fsm.Meta, error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.states[node].checkpoint(dir)
		},
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sources[node] = s
}

func (n *net) down(node string) {
	n.mu.Lock()
	s := n.sources[node]
	delete(n.sources, node)
	n.mu.Unlock()
	if s != nil {
		if err := s.Close(); err != nil {
			n.t.Error(err)
		}
	}
}

var errDown = errors.New("it is down")

func (n *net) source(node string) (*Source, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if s := n.sources[node]; s != nil {
		return s, nil
	}
	return nil, errDown
}

// IDs implements Members.
func (n *net) IDs() (ids []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for node := range n.states {
		ids = append(ids, node)
	}
	return ids
}

// Log implements Members.
func (n *net) Log(_ context.Context, node string, ask LogRequest) (Log, error) {
	if _, err := n.source(node); err != nil {
		return Log{}, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked = append(n.asked, ask)
	return n.logs[node], nil
}

// Manifest implements Remote.
func (n *net) Manifest(ctx context.Context, node, id string, minIndex uint64, preparing func(int64, int64)) (*Manifest, error) {
	s, err := n.source(node)
	if err != nil {
		return nil, err
	}
	m, err := s.Manifest(ctx, id, minIndex, func(p, t int64) error { preparing(p, t); return nil })
	if err != nil {
		return nil, err
	}
	sent := *m
	sent.Files = append([]File(nil), m.Files...)
	if n.manifest != nil {
		n.manifest(&sent)
	}
	return &sent, nil
}

// Read implements Remote.
func (n *net) Read(ctx context.Context, node, id, file string, offset int64, take func([]byte) error) error {
	s, err := n.source(node)
	if err != nil {
		return err
	}
	return s.Read(ctx, id, file, offset, func(b []byte) error {
		if _, err := n.source(node); err != nil {
			return err
		}
		if n.chunk != nil {
			n.hooking.Lock()
			b, err = n.chunk(node, file, offset, b)
			n.hooking.Unlock()
			if err != nil {
				return err
			}
		}
		offset += int64(len(b))
		return take(b)
	})
}

// fetcher returns a new fetcher for dir, like the one that a restarted node has.
func (n *net) fetcher(dir string) *fetcher {
	return &fetcher{
		fs: disk.OS, dir: dir, remote: n, free: func() (uint64, error) { return 1 << 40, nil }, readMeta: readMeta,
		keys: encrypting,
	}
}
