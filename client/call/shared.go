// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Shared distributes breaker states among the instances of an agent, so that each instance need not
// discover a failing target on its own. Use a [Board] or your own implementation, which must be
// safe for concurrent use. Load is called before each attempt and must answer from memory. Publish
// is called during attempts and must not block. An implementation may lose updates, in which case a
// breaker relies on its own instance's results.
type Shared interface {
	// Load returns the last published state of a target, or the zero value. If the state is Open
	// and Until is in the future, this instance does not call the target. After Until, one trial
	// attempt closes or reopens the breaker, unless another instance has published Closed.
	Load(target string) SharedState
	// Publish announces that a local breaker has opened or closed. Until uses this machine's clock,
	// so the instances' clocks should agree within about a second.
	Publish(s SharedState)
}

// SharedState is the breaker state of a target that instances share.
type SharedState struct {
	Target string `json:"target"`
	// State is Open or Closed.
	State State `json:"state"`
	// Until is when the target may be tried again. It is zero if State is Closed.
	Until time.Time `json:"until,omitzero"`
}

const (
	// maxBoard limits the number of targets whose breaker states a [Board] stores. The board first
	// evicts targets whose breaker is closed, and then the targets that may be retried soonest.
	maxBoard = 1024
	// boardPause is the delay between attempts to reach the store.
	boardPause = time.Second
)

// Board is a [Shared] that keeps its data in the store, as the JSON state of a dedicated agent. An
// instance sees another's update as soon as it is saved and delivered by a watch. While the store
// is unavailable, each instance uses the data that it has, and publishes its own updates later.
// Create a Board with [NewBoard].
type Board struct {
	agent  *client.Agent
	logger *slog.Logger
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	dirty  chan struct{} // signals that there is something to save; capacity 1

	mu sync.Mutex
	// saved is the newest known content of the board in the store, and version is that content's
	// version number. own holds the local updates that are not saved yet. mu guards all three
	// fields.
	saved, own map[string]SharedState
	version    uint64
}

var _ Shared = (*Board)(nil)

// NewBoard returns a board through which processes share the states of their circuit breakers. The
// board is stored as the state of the given agent, such as "crew/reader/breakers".
//
// Close the board before the client. logger receives a warning when the
// store is unreachable. If it is nil, slog.Default() is used.
func NewBoard(c *client.Client, agent string, logger *slog.Logger) *Board {
	if logger == nil {
		logger = slog.Default()
	}
	ctx, cancel := context.WithCancel(context.Background())
	b := &Board{agent: c.Agent(agent), logger: logger, cancel: cancel, dirty: make(chan struct{}, 1), own: map[string]SharedState{}}
	b.tasks.Go(func() { b.follow(ctx) })
	b.tasks.Go(func() { b.save(ctx) })
	return b
}

// Close stops the board's goroutines. The latest updates may remain unsaved. Load still works after
// Close.
func (b *Board) Close() {
	b.cancel()
	b.tasks.Wait()
}

// Load implements [Shared].
func (b *Board) Load(target string) SharedState {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s, ok := b.own[target]; ok {
		return s
	}
	return b.saved[target]
}

// Publish implements [Shared].
func (b *Board) Publish(s SharedState) {
	b.mu.Lock()
	b.own[s.Target] = s
	evictExcess(b.own)
	b.mu.Unlock()
	select {
	case b.dirty <- struct{}{}:
	default:
	}
}

// follow keeps b.saved, the local copy of the board's stored state, up to date until ctx ends.
func (b *Board) follow(ctx context.Context) {
	for ctx.Err() == nil {
		for cp, err := range b.agent.Follow(ctx) {
			var saved map[string]SharedState
			if err == nil {
				saved, err = decodeBoard(cp)
			}
			if err != nil {
				b.failed(ctx, err)
				break
			}
			b.learn(cp.Version.Number, saved)
		}
	}
}

// save writes local updates to the store until ctx ends.
func (b *Board) save(ctx context.Context) {
	for {
		select {
		case <-b.dirty:
		case <-ctx.Done():
			return
		}
		for err := b.saveOwn(ctx); err != nil && ctx.Err() == nil; err = b.saveOwn(ctx) {
			if !errors.Is(err, hawser.ErrConflict) { // a conflict only means that another instance saved first
				b.failed(ctx, err)
			}
		}
	}
}

// saveOwn merges the local updates into the stored board.
func (b *Board) saveOwn(ctx context.Context) error {
	b.mu.Lock()
	own := maps.Clone(b.own)
	b.mu.Unlock()
	cp, err := b.agent.Restore(ctx, client.WithoutMessages())
	all := map[string]SharedState{}
	if err == nil {
		all, err = decodeBoard(cp)
	}
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	maps.Copy(all, own)
	evictExcess(all)
	data, err := json.Marshal(all)
	if err != nil {
		return err
	}
	v, err := b.agent.Save(ctx, data, client.ExpectVersion(cp.Version.Number), client.ContentType("application/json"))
	if err != nil {
		return err
	}
	b.learn(v.Number, all)
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.own, func(target string, s SharedState) bool { return s == own[target] })
	return nil
}

// learn records the content of a version, unless a newer version is known.
func (b *Board) learn(version uint64, saved map[string]SharedState) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if version >= b.version {
		b.version, b.saved = version, saved
	}
}

func decodeBoard(cp client.Checkpoint) (all map[string]SharedState, err error) {
	all = map[string]SharedState{}
	return all, json.Unmarshal(cp.State, &all)
}

// evictExcess evicts targets until at most maxBoard remain.
func evictExcess(all map[string]SharedState) {
	if len(all) <= maxBoard {
		return
	}
	by := slices.SortedFunc(maps.Values(all), func(a, b SharedState) int {
		return cmp.Or(a.Until.Compare(b.Until), cmp.Compare(a.Target, b.Target))
	})
	for _, s := range by[:len(by)-maxBoard] {
		delete(all, s.Target)
	}
}

// failed logs an error and waits for boardPause.
func (b *Board) failed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	b.logger.Warn("call: failed to share the state of circuit breakers", "agent", b.agent.ID().Name, "error", err)
	select {
	case <-time.After(boardPause):
	case <-ctx.Done():
	}
}
