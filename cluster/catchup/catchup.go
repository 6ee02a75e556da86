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
	// maxAttempts is the max number of consecutive attempts without progress.
	maxAttempts = 6
	// maxSourceFailures is the number of failed attempts after which a partial fetch gives up on its source
	// and tries another member.
	maxSourceFailures = 4
	// maxSkips limits how many snapshot offers from the leader a node declines after it has
	// installed a checkpoint. The leader may repeat its offer before it learns of the install.
	maxSkips = 3

	// stallTimeout is the max time for which a source may send nothing.
	stallTimeout = 30 * time.Second
	// firstBackoff is the delay after the first failed attempt. It doubles up to 8 s.
	firstBackoff = 500 * time.Millisecond
	// retainInterval is the interval at which members are asked to retain their logs.
	retainInterval = 2 * time.Second
)

// Config configures a [CatchUp].
type Config struct {
	// Dir holds the fetched files, and must be on the same file system as the state. The CatchUp
	// owns it.
	Dir string
	// FS is the file system that contains Dir. Nil selects the operating system's.
	FS disk.FS
	// Members provides access to the other members.
	Members Members
	// Reach returns the replica's last index and its applied index. The last index comes from the
	// log or the state machine, whichever is greater.
	Reach func() (last, applied uint64)
	// Adopt replaces the node's state with the verified checkpoint in dir. It stops Raft while it
	// installs the checkpoint.
	Adopt func(ctx context.Context, dir string, meta fsm.Meta) error
	// Free returns the free bytes of the disk.
	Free func() (uint64, error)
	// Keys encrypts the fetched files. If it is nil, they are not encrypted.
	Keys *encryption.Keys
	// Halt is called if installing a checkpoint fails with a *halt.Error.
	Halt   halt.Func
	Logger *slog.Logger

	// readMeta replaces fsm.ReadMeta in tests.
	readMeta func(dir string) (fsm.Meta, error)
}

// CatchUp fetches another member's state when the leader's log no longer contains the entries that
// this node needs. It is safe for concurrent use.
type CatchUp struct {
	cfg     Config
	fetch   fetcher
	wake    chan struct{} // capacity 1; signals that a leader has offered a snapshot of its state
	tasks   async.Group
	fetched atomic.Int64 // number of checkpoints installed

	mu sync.Mutex
	// adopted is the index of the last checkpoint that this process installed. skips counts how
	// often this node has since declined the leader's offer of a new checkpoint.
	adopted uint64
	skips   int
	// busy is set while a checkpoint is being fetched or installed.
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

// Start starts the background goroutine. Call it once, after the node belongs to a cluster.
func (c *CatchUp) Start() { c.tasks.Go(c.run) }

// Close cancels any fetch in progress, and waits for any checkpoint installation. The fetch resumes
// at the next start.
func (c *CatchUp) Close() { c.tasks.Close() }

// Progress returns the progress of the current fetch.
func (c *CatchUp) Progress() Progress { return c.fetch.currentProgress() }

// Fetched returns the number of checkpoints installed and bytes received since the node started.
func (c *CatchUp) Fetched() (checkpoints, bytes int64) {
	return c.fetched.Load(), c.fetch.received.Load()
}

// OnOffer implements consensus.Config.OnOffer. Raft calls it when the leader offers a snapshot
// because its log no longer has the entries that this node needs. OnOffer starts to fetch a
// checkpoint, unless a fetch is running or has just finished.
func (c *CatchUp) OnOffer() (adopted bool) {
	_, applied := c.cfg.Reach()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.busy:
		return false
	case c.adopted != 0 && applied == c.adopted && c.skips < maxSkips:
		c.skips++ // the leader does not know yet that this node has installed a checkpoint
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

// begin checks at startup whether this replica can continue from the leader's log, without waiting
// for the leader to offer a snapshot. It then resumes or removes any interrupted fetch.
func (c *CatchUp) begin(ctx context.Context) {
	for {
		s, err := c.survey(ctx)
		switch {
		case err == nil && c.behind(s):
			c.catchUp(ctx, false)
			return
		case err == nil:
			c.cleanUp()
			return
		case c.fetch.readManifest() == nil || len(c.wake) > 0 || !async.Sleep(ctx, firstBackoff):
			return
		}
	}
}

// behind reports whether the leader's log lacks entries that this replica needs.
func (c *CatchUp) behind(s survey) bool {
	last, _ := c.cfg.Reach()
	return !s.leader.reaches(last)
}

func (c *CatchUp) setBusy(busy bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy = busy
}

// catchUp repeats the fetch until a checkpoint is installed, no checkpoint is needed, or the
// attempts are exhausted. offered means that the leader has offered its state. In that case the
// node fetches even if the leader's log reaches back far enough, because the node's log may
// conflict with the leader's.
func (c *CatchUp) catchUp(ctx context.Context, offered bool) {
	c.setBusy(true)
	defer c.setBusy(false)
	select {
	case <-c.wake: // discard an outdated snapshot offer; OnOffer queues none while a fetch is running
		offered = true
	default:
	}
	_, applied := c.cfg.Reach()
	backoff, best := firstBackoff, int64(0)
	for failures := 0; ; {
		err := c.attempt(ctx, failures, func(s survey) bool {
			_, now := c.cfg.Reach()
			return c.behind(s) || offered && now == applied
		})
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			c.cleanUp()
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
		c.cfg.Logger.Warn("failed to fetch the state of another member", "failures", failures, "error", err)
		if failures >= maxAttempts {
			c.cleanUp() // give up for now; the leader's next snapshot offer starts a new fetch
			return
		}
		if !async.Sleep(ctx, backoff) {
			return
		}
		backoff = min(2*backoff, 8*time.Second)
	}
}

// cleanUp removes the fetch directory.
func (c *CatchUp) cleanUp() {
	if err := c.fetch.remove(); err != nil {
		c.cfg.Logger.Warn("could not remove a fetched checkpoint", "dir", c.cfg.Dir, "error", err)
	}
}
