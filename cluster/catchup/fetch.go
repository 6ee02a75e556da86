// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// Remote asks other members for their checkpoints.
type Remote interface {
	// Manifest calls [Source.Manifest] on the node. It may call preparing with the progress of the
	// preparation.
	Manifest(ctx context.Context, node, id string, minIndex uint64, preparing func(prepared, total int64)) (*Manifest, error)
	// Read calls [Source.Read] on the node, and passes each chunk to take.
	Read(ctx context.Context, node, id, file string, offset int64, take func([]byte) error) error
}

// Progress is the progress of a fetch.
type Progress struct {
	// Source is the node being fetched from, or "" if no fetch is running.
	Source string
	// Index is the checkpoint's log index. It is 0 while the source node is still preparing the
	// checkpoint. During that time, Done counts the bytes that the source has read.
	Index       uint64
	Done, Total int64
}

// String describes the progress for operators.
func (p Progress) String() string {
	switch {
	case p.Source == "":
		return ""
	case p.Total == 0:
		return "asking " + p.Source + " for its state"
	}
	what := "fetching the state from " + p.Source
	if p.Index == 0 {
		what = p.Source + " is preparing a checkpoint of its state"
	}
	return fmt.Sprintf("%s: %d %% of %.1f MiB", what, 100*p.Done/p.Total, float64(p.Total)/(1<<20))
}

// fetcher fetches checkpoints into a directory. Each attempt resumes where the previous one
// stopped. Only its progress counters are safe for concurrent use.
type fetcher struct {
	fs     disk.FS
	dir    string
	remote Remote
	// keys encrypts the fetched files. If it is nil, they are not encrypted.
	keys *encryption.Keys
	// free returns the free bytes of the disk.
	free func() (uint64, error)
	// readMeta is fsm.ReadMeta, which opens the checkpoint.
	readMeta func(dir string) (fsm.Meta, error)
	// afterStep lets tests interrupt a fetch. It may be nil, and is called concurrently.
	afterStep func(step string) error

	// verified holds the files that this process has verified or written. mu guards it while files are
	// being fetched.
	mu       sync.Mutex
	verified map[string]File
	// received counts the bytes received from sources.
	received atomic.Int64
	progress atomic.Pointer[Progress]
}

var errTooMuch = errors.New("the source sent more data than it declared")

// fetch fetches a checkpoint at minIndex or later from node. On success, the returned directory
// contains all files, durable and verified. After any error, fetch may be retried with the same
// node or another one.
func (f *fetcher) fetch(ctx context.Context, node string, minIndex uint64) (*Manifest, string, error) {
	f.setProgress(Progress{Source: node})
	have := f.readManifest()
	id := ""
	if have != nil && have.Source == node && have.Meta.Index >= minIndex {
		id = have.ID
	}
	m, err := f.askManifest(ctx, node, id, minIndex)
	if err != nil {
		return nil, "", err
	}
	if err := f.begin(have, m); err != nil {
		return nil, "", fmt.Errorf("prepare directory %s: %w", f.dir, err)
	}
	if err := f.checkSpace(m); err != nil {
		return nil, "", err
	}
	if err := f.fetchFiles(ctx, m); err != nil {
		return nil, "", err
	}
	if err := f.complete(m); err != nil {
		return nil, "", fmt.Errorf("checkpoint at %d from %s: %w", m.Meta.Index, node, err)
	}
	return m, f.files(), nil
}

func (f *fetcher) files() string { return filepath.Join(f.dir, "files") }

func (f *fetcher) setProgress(p Progress) { f.progress.Store(&p) }

// advance adds n bytes to the progress. It is safe for concurrent use.
func (f *fetcher) advance(n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.currentProgress()
	p.Done += n
	f.setProgress(p)
}

func (f *fetcher) currentProgress() Progress {
	if p := f.progress.Load(); p != nil {
		return *p
	}
	return Progress{}
}

func (f *fetcher) step(name string) error {
	if f.afterStep == nil {
		return nil
	}
	return f.afterStep(name)
}

func (f *fetcher) askManifest(ctx context.Context, node, id string, minIndex uint64) (*Manifest, error) {
	ctx, alive, cancel := withStall(ctx, stallTimeout)
	defer cancel()
	m, err := f.remote.Manifest(ctx, node, id, minIndex, func(prepared, total int64) {
		alive()
		f.setProgress(Progress{Source: node, Done: prepared, Total: total})
	})
	if err != nil {
		return nil, fmt.Errorf("ask %s for a checkpoint: %w", node, err)
	}
	m.Source = node
	if err := m.Check(); err != nil {
		return nil, fmt.Errorf("%s sent an invalid file list: %w", node, err)
	}
	if m.Meta.Index < minIndex {
		return nil, fmt.Errorf("the checkpoint of %s is at index %d, expected at least %d", node, m.Meta.Index, minIndex)
	}
	return m, nil
}

// checkSpace returns an error unless the missing bytes, plus 10%, fit on the disk.
func (f *fetcher) checkSpace(m *Manifest) error {
	missing := m.Bytes() - f.present(m)
	free, err := f.free()
	if err != nil {
		return fmt.Errorf("check free disk space for a checkpoint: %w", err)
	}
	if need := uint64(missing) + uint64(missing)/10; free < need {
		return fmt.Errorf("the checkpoint at index %d needs another %d MiB of disk space, but only %d MiB are free: free up space on the data directory's file system", m.Meta.Index, need>>20, free>>20)
	}
	return nil
}

// present returns the number of bytes of m that are on disk, verified or not.
func (f *fetcher) present(m *Manifest) int64 {
	var sum int64
	for _, file := range m.Files {
		if info, err := f.fs.Lstat(filepath.Join(f.files(), file.Name)); err == nil {
			sum += min(info.Size(), file.Size)
		}
	}
	return sum
}

// complete checks the checkpoint as a whole. It must consist of exactly the manifest's files, each
// verified, and the engine must report the manifest's log position.
func (f *fetcher) complete(m *Manifest) error {
	if err := f.syncFiles(); err != nil {
		return err
	}
	there, _, err := listFiles(f.fs, f.keys, f.files())
	if err != nil {
		return err
	}
	if len(there) != len(m.Files) {
		return fmt.Errorf("found %d files, expected %d", len(there), len(m.Files))
	}
	for i, file := range m.Files {
		if there[i].Name != file.Name || there[i].Size != file.Size || f.verified[file.Name] != file {
			return fmt.Errorf("file %s does not match the manifest", file.Name)
		}
	}
	meta, err := f.readMeta(f.files())
	if err != nil {
		return fmt.Errorf("the storage engine cannot open the checkpoint: %w", err)
	}
	if len(meta.Configuration) == 0 && len(m.Meta.Configuration) == 0 {
		meta.Configuration = m.Meta.Configuration
	}
	if !reflect.DeepEqual(meta, m.Meta) {
		return fmt.Errorf("the storage engine is at index %d of term %d, expected index %d of term %d", meta.Index, meta.Term, m.Meta.Index, m.Meta.Term)
	}
	return f.step("complete")
}

// withStall returns a context that is canceled when the duration d passes without a call to alive.
func withStall(ctx context.Context, d time.Duration) (_ context.Context, alive func(), cancel func()) {
	ctx, end := context.WithCancelCause(ctx)
	timer := time.AfterFunc(d, func() { end(fmt.Errorf("no data received for %v", d)) })
	return ctx, func() { timer.Reset(d) }, func() { timer.Stop(); end(nil) }
}
