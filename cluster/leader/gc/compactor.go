// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

const (
	// compactCheckInterval is the interval at which a Compactor checks the store.
	compactCheckInterval = 3 * time.Second
	// A Compactor compacts pieceBytes at a time, and then sleeps piecePauseFactor times as long as the
	// piece took. It therefore uses a quarter of one core.
	pieceBytes       = 16 << 20
	piecePauseFactor = 3
	// maxCompactJitter is the max random delay before a compaction. All nodes delete data at the same time,
	// and the delay helps to keep a majority responsive.
	maxCompactJitter = 8 * time.Second
)

// Store is a node's store. *fsm.Machine implements it.
type Store interface {
	Metrics() (engine.Metrics, error)
	Flush() error
	Preload() (more bool, err error)
	Settle(ctx context.Context) error
	Pieces(size uint64) ([]engine.Range, error)
	CompactPiece(ctx context.Context, piece engine.Range) error
}

// Compactor reclaims the disk space of data that was deleted from a node's store. The storage
// engine frees such space only when it happens to compact the affected key range, which may be
// never. The Compactor compacts the store piece by piece, using a quarter of a core.
//
// Before each check, it loads the store's agents into memory if necessary, using half a core. If a
// check finds nothing to reclaim, it calls the store's Settle method.
//
// Every node runs a Compactor, not only the leader. It owns one goroutine.
type Compactor struct {
	store   Store
	logger  *slog.Logger
	tasks   async.Group
	runs    atomic.Int64
	trigger compactTrigger
}

// StartCompactor starts a Compactor.
func StartCompactor(store Store, logger *slog.Logger) *Compactor {
	c := &Compactor{store: store, logger: logger}
	c.tasks.Go(c.run)
	return c
}

// Close stops the Compactor and waits for its goroutine.
func (c *Compactor) Close() { c.tasks.Close() }

// Runs returns the number of completed compactions.
func (c *Compactor) Runs() int64 { return c.runs.Load() }

func (c *Compactor) run(ctx context.Context) {
	async.Every(ctx, compactCheckInterval, func() {
		c.preload(ctx)
		if err := c.check(ctx); err != nil && ctx.Err() == nil {
			c.logger.Warn("failed to compact the store", "error", err)
		}
	})
}

func (c *Compactor) preload(ctx context.Context) {
	for start, steps := time.Now(), 0; ; steps++ {
		began := time.Now()
		more, err := c.store.Preload()
		if err != nil && ctx.Err() == nil {
			c.logger.Warn("failed to load agents into memory", "error", err)
		}
		if err == nil && !more && steps > 0 {
			c.logger.Info("agents were read into memory", "duration", time.Since(start).Round(time.Millisecond))
		}
		if !more || !async.Sleep(ctx, time.Since(began)) {
			return
		}
	}
}

func (c *Compactor) check(ctx context.Context) error {
	m, err := c.store.Metrics()
	if err != nil {
		return err
	}
	switch c.trigger.next(m) {
	case flush:
		return c.store.Flush()
	case compact:
		return c.compact(ctx, m)
	case wait:
	}
	return c.store.Settle(ctx)
}

func (c *Compactor) compact(ctx context.Context, before engine.Metrics) error {
	if !async.Sleep(ctx, rand.N(maxCompactJitter)) {
		return nil
	}
	start := time.Now()
	pieces, err := c.store.Pieces(pieceBytes)
	if err != nil {
		return err
	}
	for _, piece := range pieces {
		began := time.Now()
		if err := c.store.CompactPiece(ctx, piece); err != nil {
			return err
		}
		if !async.Sleep(ctx, piecePauseFactor*time.Since(began)) {
			return nil
		}
	}
	after, err := c.store.Metrics()
	if err != nil {
		return err
	}
	c.runs.Add(1)
	c.trigger.done(after)
	c.logger.Info("store compacted", "bytes_before", before.DiskBytes, "bytes_after", after.DiskBytes, "duration", time.Since(start).Round(time.Millisecond))
	return nil
}

// action is a Compactor's next step after a check.
type action uint8

const (
	wait action = iota
	flush
	compact
)

const (
	// manyDeletes is the number of deletes after which the Compactor flushes the store. The engine
	// can estimate the reclaimable space only after a flush.
	manyDeletes = 5000
	// A compaction starts only if the store has at least minGarbage bytes of garbage. The garbage
	// must also make up 1/quietShare of the store, or 1/busyShare while many deletes are in
	// progress. These ratios limit the bytes written per byte freed.
	minGarbage = 1 << 20
	quietShare = 12
	busyShare  = 4
)

// compactTrigger decides when to flush or compact, by comparing the store's metrics with those of the
// previous check.
type compactTrigger struct {
	deletes uint64
	// pending counts the deletes since the last known flush.
	pending uint64
	// left is the amount of garbage that the last compaction could not free, either because a
	// reader still used the data or because the engine's estimate is wrong.
	left uint64
}

// next records the store's metrics and returns the next action.
func (s *compactTrigger) next(m engine.Metrics) action {
	if m.Deletes < s.deletes { // the counter was reset, so the store was replaced
		*s = compactTrigger{}
	}
	fresh := m.Deletes - s.deletes
	s.deletes = m.Deletes
	s.pending += fresh
	s.left = min(s.left, m.GarbageBytes)
	garbage := m.GarbageBytes - s.left
	quiet := fresh < manyDeletes/5
	switch {
	case garbage >= minGarbage && garbage*busyShare >= m.DiskBytes,
		garbage >= minGarbage && quiet && garbage*quietShare >= m.DiskBytes:
		return compact
	case quiet && s.pending >= manyDeletes:
		s.pending = 0
		return flush
	}
	return wait
}

// done records the store's metrics after a compaction.
func (s *compactTrigger) done(m engine.Metrics) { s.left, s.pending = m.GarbageBytes, 0 }
