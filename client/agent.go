// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"strconv"
	"sync"

	"github.com/hawserdb/hawser"
)

// Agent is a handle for one agent, made with [Client.Agent]. It remembers the
// head that it last restored or saved, on which its next save is conditional.
//
// It is safe for concurrent use, but stands for one line of work: its saves,
// deletes and restores of the head take turns, in no particular order, and a
// call that waits for its turn gives up when its context ends. Goroutines that
// derive states independently of each other use a handle each, or
// [ExpectVersion].
type Agent struct {
	client *Client
	id     hawser.AgentID
	err    error // the name is invalid
	// token is that of [Config.Fence] if it is this agent's, else 0.
	token uint64
	// isInherited says that the handle was made with the value of HAWSER_AGENT.
	isInherited bool

	// turn holds one token while a call that moves the position runs.
	turn chan struct{}

	mu  sync.Mutex
	pos position // guarded by mu; written only by the holder of the turn
}

// position holds what a handle knows of its agent's chain.
type position struct {
	// head is the number of the last restored or saved head, 0 when the agent
	// was seen not to exist, or was never seen.
	head uint64
	// seen is the newest number of the chain that was seen; it exceeds head
	// after a delete, which takes a number too.
	seen uint64
	// byTxns is by how many numbers transactions have moved head since the agent's own last save.
	byTxns uint64
	// generation is that of both numbers, 0 when nothing was seen.
	generation hawser.Generation
	// size is that of the last restored or saved state, which tells how long
	// the next restore may take.
	size int64
	// open is the last write whose outcome is unknown; nil for none.
	open *hawser.RequestID
}

// fence returns the token of a write: the one given, else that of the client's configuration.
func (a *Agent) fence(given uint64) uint64 { return cmp.Or(given, a.token) }

// ID returns whom the handle is for; the zero value if its name is invalid.
func (a *Agent) ID() hawser.AgentID { return a.id }

// Head returns the number of the head that the handle last restored or saved,
// 0 for none.
func (a *Agent) Head() uint64 { return a.position().head }

// Seen returns the newest number of the agent's chain that the handle has seen, a delete's too,
// and its generation: what a [hawser.RequestID] of its next write holds. 0 before the first.
func (a *Agent) Seen() (generation hawser.Generation, number uint64) {
	p := a.position()
	return p.generation, p.seen
}

// Copied returns the number of the version that the client has a copy of, 0 for none. A save
// on top of that version sends only what differs.
func (a *Agent) Copied() uint64 { return a.client.cache.newest(a.id) }

func (a *Agent) position() position {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pos
}

func (a *Agent) setPosition(p position) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pos = p
}

// take waits for the handle's turn; give ends it.
func (a *Agent) take(ctx context.Context, op string) error {
	if a.err != nil {
		return a.err
	}
	if err := ctx.Err(); err != nil {
		return notStarted(op, a.id.String(), err)
	}
	select {
	case a.turn <- struct{}{}: // at once, so that the budget needs no timer
		return nil
	default:
	}
	select {
	case a.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return notStarted(op, a.id.String(), ctx.Err())
	}
}

func (a *Agent) give() { <-a.turn }

// adopt moves the position to a version that this handle saved or found to be
// its own. Numbers rise within a generation; a late repeat of an old request
// does not move it back.
func (a *Agent) adopt(v hawser.Version, generation hawser.Generation) {
	p := a.position()
	if generation == p.generation && v.Number < p.seen {
		return
	}
	a.setPosition(positionAt(v, generation))
}

func positionAt(v hawser.Version, generation hawser.Generation) position {
	p := position{head: v.Number, seen: v.Number, generation: generation, size: v.Size}
	if v.Txn == "" {
		return p
	}
	if own, err := strconv.ParseUint(v.Labels[labelLastSave], 10, 64); err == nil && own < v.Number {
		p.byTxns = v.Number - own
	}
	return p
}

// labelLastSave is the label of versions that an owner has voted for: [position.lastSave] of then.
const labelLastSave = "hawser.last-save"

// lastSave returns the newest number of the chain that no transaction has made. A step that is
// done again begins with the same number, whatever transactions came between.
func (p position) lastSave() uint64 { return p.seen - p.byTxns }

// mint returns the id of a new request under this condition.
func (a *Agent) mint(kind hawser.RequestKind, o *writeOptions) hawser.RequestID {
	p := a.position()
	id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: kind, Agent: a.id, Generation: p.generation, Seen: p.seen}
	latest := hawser.Generation(a.client.generation.Load())
	if p.generation == 0 || o.condition != conditionHandle && latest != p.generation {
		// What the handle saw, if anything, is of another life of the cluster.
		id.Generation, id.Seen = latest, 0
	}
	switch o.condition {
	case conditionHandle:
		id.Expect = &p.head
	case conditionVersion:
		expect := o.expect
		id.Expect, id.Seen = &expect, max(id.Seen, expect)
	case conditionNone:
	}
	return id
}
