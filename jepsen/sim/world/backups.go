// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/jepsen/workload"
)

const (
	// bucketLatency is the duration of a write to the bucket, so that faults hit backups in progress.
	bucketLatency = 50 * time.Millisecond
	// checkedChains is the number of incremental backups that a run restores.
	checkedChains = 6
)

// bucket is the backup location that all nodes share.
type bucket struct {
	mu    sync.Mutex
	files map[string][]byte
}

// archives returns the workload that checks backups, or nil if the plan lacks it.
func (w *world) archives() *workload.Archives {
	for _, load := range w.trial.Workloads {
		if a, ok := load.(*workload.Archives); ok {
			return a
		}
	}
	return nil
}

// backupOf returns the backup schedule of process p. The nodes write backups only if the plan has the
// workload that checks them.
func (w *world) backupOf(p *process) cluster.Backup {
	if !slices.Contains(w.Workloads, new(workload.Archives).Name()) {
		return cluster.Backup{}
	}
	return cluster.Backup{To: bucketClient{&w.bucket, p.killed}, Every: 10 * time.Second, Keep: 30 * time.Second, IncrementalEvery: time.Second}
}

// checkChains restores the newest incremental backup and some random ones. Each restore must
// succeed, unless all full backups before it have expired. The archives workload then compares the
// restored states with the cluster's.
func (w *world) checkChains(ctx context.Context) error {
	w.bucket.mu.Lock()
	place := bucketClient{bucket: &bucket{files: maps.Clone(w.bucket.files)}}
	w.bucket.mu.Unlock()
	l, err := backupstore.ListAll(ctx, place, "", time.Time{})
	if err != nil {
		return err
	}
	var offsets []uint64
	for _, f := range l.Archives {
		h, err := backupstore.ArchiveHeader(ctx, place, f, nil)
		if err != nil {
			return err
		}
		if h.Position.Offset > 0 {
			offsets = append(offsets, h.Position.Offset)
		}
	}
	kept := slices.DeleteFunc(l.Increments, func(f backupstore.File) bool { return len(offsets) > 0 && f.To <= slices.Min(offsets) })
	older := kept[min(len(kept), 1):]
	rand.New(rand.NewPCG(w.Seed, 3)).Shuffle(len(older), func(i, j int) { older[i], older[j] = older[j], older[i] })
	for _, f := range kept[:min(len(kept), checkedChains)] {
		chain, err := backupstore.OpenChain(ctx, place, f, nil, increment.Selection{})
		if err == nil {
			err = errors.Join(w.archives().AddChain(ctx, f.Name, chain.Archive), chain.Close())
		}
		if err != nil {
			return fmt.Errorf("restore %s: %w", f.Name, err)
		}
	}
	return nil
}

// bucketClient is a [backupstore.Place] that changes nothing once killed is closed.
type bucketClient struct {
	*bucket
	killed <-chan struct{}
}

// String implements backupstore.Place.
func (bucketClient) String() string { return "the bucket" }

// change calls f with the files of the backup bucket after a simulated write latency. It fails
// instead if the process was killed in the meantime.
func (c bucketClient) change(f func(map[string][]byte)) error {
	time.Sleep(bucketLatency)
	select {
	case <-c.killed:
		return errors.New("the process was killed")
	default:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files == nil {
		c.files = map[string][]byte{}
	}
	f(c.files)
	return nil
}

// List implements backupstore.Place.
func (c bucketClient) List(context.Context) (files []backupstore.File, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, data := range c.files {
		f, _ := backupstore.NewFile(name, int64(len(data)))
		files = append(files, f)
	}
	return files, nil
}

// Create implements backupstore.Place.
func (c bucketClient) Create(_ context.Context, name string) (backupstore.Upload, error) {
	return &bucketUpload{client: c, name: name}, nil
}

// Open implements backupstore.Place.
func (c bucketClient) Open(_ context.Context, name string) (backupstore.Content, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, ok := c.files[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return bucketObject{bytes.NewReader(data)}, nil
}

// Remove implements backupstore.Place.
func (c bucketClient) Remove(_ context.Context, f backupstore.File) error {
	return c.change(func(files map[string][]byte) { delete(files, f.Name) })
}

// bucketUpload is a file that is being written to the backup bucket. It is invisible until it is
// committed, so two nodes may write at once.
type bucketUpload struct {
	bytes.Buffer
	client bucketClient
	name   string
}

// Commit implements backupstore.Upload.
func (u *bucketUpload) Commit() (err error) {
	failed := u.client.change(func(files map[string][]byte) {
		if files[u.name] != nil {
			err = fs.ErrExist
			return
		}
		files[u.name] = u.Bytes()
	})
	return errors.Join(err, failed)
}

// Discard implements backupstore.Upload.
func (*bucketUpload) Discard() error { return nil }

type bucketObject struct{ *bytes.Reader }

// Close implements backupstore.Content.
func (bucketObject) Close() error { return nil }
