// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

const (
	// attempts is how many attempts in a row may bring nothing new.
	attempts = 6
	// patience is how many of them wait for a source that does not answer, when
	// much of its checkpoint is here, before another one is asked.
	patience = 4
	// maxSkips is how often the leader is told that no state is needed after
	// one was taken over.
	maxSkips = 3

	// stall is how long a source may send nothing.
	stall = 30 * time.Second
	// firstBackoff is the wait after the first attempt that failed. It doubles up to 8 s.
	firstBackoff = 500 * time.Millisecond
	// keepEvery is how often members are asked to keep their logs.
	keepEvery = 2 * time.Second
)

// Config configures a [CatchUp].
type Config struct {
	// Dir is for the fetch, on the file system of the state. Owned.
	Dir string
	// FS is the file system that has Dir; nil for the machine's.
	FS disk.FS
	// Members are the other members.
	Members Members
	// Reach returns what the replica has: the last index of its log, or of its
	// machine if that is more, and what its machine applied.
	Reach func() (last, applied uint64)
	// Adopt puts the checkpoint in dir, which is verified, in place of the
	// node's state; consensus.Adopt while raft is stopped.
	Adopt func(ctx context.Context, dir string, meta fsm.Meta) error
	// Free returns the free bytes of the disk.
	Free func() (uint64, error)
	// Keys encrypt what is fetched; nil leaves it plain.
	Keys *encryption.Keys
	// Halt is told of a *halt.Error of Adopt.
	Halt   halt.Func
	Logger *slog.Logger

	// For tests.
	readMeta func(dir string) (fsm.Meta, error)
}

// CatchUp fetches the state of another member when the log does not reach. It
// is safe for concurrent use.
type CatchUp struct {
	cfg     Config
	fetch   fetcher
	wake    chan struct{} // capacity 1: a leader has offered its state
	tasks   async.Group
	fetched atomic.Int64 // checkpoints taken over

	mu sync.Mutex
	// adopted is the index of the checkpoint taken over last in this process,
	// and skips how often the leader was told so since.
	adopted uint64
	skips   int
	// busy: a checkpoint is being fetched or taken over.
	busy bool
}

// New returns a CatchUp, which fetches nothing until Start.
func New(cfg Config) *CatchUp {
	cfg.FS = disk.OrOS(cfg.FS)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.readMeta == nil {
		cfg.readMeta = func(dir string) (fsm.Meta, error) { return fsm.ReadMeta(dir, fsm.Options{FS: cfg.FS, Keys: cfg.Keys}) }
	}
	c := &CatchUp{cfg: cfg, wake: make(chan struct{}, 1)}
	c.fetch = fetcher{
		fs: cfg.FS, dir: cfg.Dir, remote: cfg.Members, keys: cfg.Keys, free: cfg.Free, readMeta: cfg.readMeta,
	}
	return c
}

// Start begins to work. Call it once, when the node belongs to a cluster.
func (c *CatchUp) Start() { c.tasks.Go(c.run) }

// Close ends a fetch under way, which the next start goes on with, and waits
// for an adoption.
func (c *CatchUp) Close() { c.tasks.Close() }

// Progress returns how far the fetch under way is.
func (c *CatchUp) Progress() Progress { return c.fetch.told() }

// Fetched returns how many checkpoints were taken over since the start, and
// the bytes that came.
func (c *CatchUp) Fetched() (checkpoints, bytes int64) {
	return c.fetched.Load(), c.fetch.received.Load()
}

// OnOffer is consensus.Config.OnOffer: it starts a fetch, unless a fetch has just ended.
func (c *CatchUp) OnOffer() (adopted bool) {
	_, applied := c.cfg.Reach()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.busy:
		return false
	case c.adopted != 0 && applied == c.adopted && c.skips < maxSkips:
		c.skips++ // the leader does not know of the checkpoint yet
		return true
	}
	select {
	case c.wake <- struct{}{}:
	default:
	}
	return false
}

func (c *CatchUp) run(ctx context.Context) {
	c.begin(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
			c.catchUp(ctx, true)
		}
	}
}

// begin looks, before a leader insists, whether its log reaches back to this
// replica, and goes on with a fetch that was cut short or removes it.
func (c *CatchUp) begin(ctx context.Context) {
	for {
		s, err := c.survey(ctx)
		switch {
		case err == nil && c.behind(s):
			c.catchUp(ctx, false)
			return
		case err == nil:
			c.done()
			return
		case c.fetch.readManifest() == nil || len(c.wake) > 0 || !async.Sleep(ctx, firstBackoff):
			return
		}
	}
}

// behind reports whether the leader's log does not reach back to this replica.
func (c *CatchUp) behind(s survey) bool {
	last, _ := c.cfg.Reach()
	return !s.leader.reaches(last)
}

func (c *CatchUp) setBusy(busy bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy = busy
}

// catchUp fetches until the state is taken over, is no longer needed, or
// attempts are used up. insisted says that the leader has offered its state. The node then
// fetches even if the leader's log begins early enough, because the two logs may differ.
func (c *CatchUp) catchUp(ctx context.Context, insisted bool) {
	c.setBusy(true)
	defer c.setBusy(false)
	select {
	case <-c.wake: // an offer from before; OnOffer sends none while busy
		insisted = true
	default:
	}
	_, applied := c.cfg.Reach()
	backoff, best := firstBackoff, int64(0)
	for failures := 0; ; {
		err := c.attempt(ctx, failures, func(s survey) bool {
			_, now := c.cfg.Reach()
			return c.behind(s) || insisted && now == applied
		})
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			c.done()
			return
		}
		if _, stops := errors.AsType[*halt.Error](err); stops {
			c.cfg.Halt(err)
			return
		}
		failures++
		if m := c.fetch.readManifest(); m != nil {
			if have := c.fetch.present(m); have > best || errors.Is(err, errOvertaken) {
				best, failures, backoff = have, 0, firstBackoff
			}
		}
		c.cfg.Logger.Warn("fetching the state of another member was cut short", "failures", failures, "error", err)
		if failures >= attempts {
			c.done() // the leader's next offer starts a new fetch
			return
		}
		if !async.Sleep(ctx, backoff) {
			return
		}
		backoff = min(2*backoff, 8*time.Second)
	}
}

// done removes the fetch.
func (c *CatchUp) done() {
	if err := c.fetch.remove(); err != nil {
		c.cfg.Logger.Warn("could not remove a fetched checkpoint", "dir", c.cfg.Dir, "error", err)
	}
}
