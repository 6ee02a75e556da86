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

// Agent is a handle for one agent. Create one with [Client.Agent]. The handle remembers the head
// that it last restored or saved, and makes its next save conditional on that head.
//
// An Agent is safe for concurrent use, but tracks a single sequence of versions. Its saves, deletes
// and restores of the head run one at a time, in no particular order, and a waiting call returns
// when its context ends. Goroutines that compute states independently should each use their own
// handle, or [ExpectVersion].
type Agent struct {
	client *Client
	id     hawser.AgentID
	err    error // set if the name is invalid
	// token is the token of [Config.Fence] if that fence is for this agent, and otherwise 0.
	token uint64
	// isInherited is set if the handle was created with the value of HAWSER_AGENT.
	isInherited bool

	// sem is the handle's lock, held by any call that moves pos. It is a channel so that waiting
	// can be canceled.
	sem chan struct{}

	mu  sync.Mutex
	pos position // guarded by mu; written only while turn is held
}

// position is a handle's view of its agent's version history.
type position struct {
	// head is the number of the head that was last restored or saved. It is 0 if the agent does not
	// exist or has not been read.
	head uint64
	// seen is the highest version number observed. It exceeds head after a delete, which also uses
	// up a number.
	seen uint64
	// byTxns is the number of versions by which transactions have advanced head since the agent's
	// own last save.
	byTxns uint64
	// generation is the generation of head and seen, or 0 if nothing has been observed.
	generation hawser.Generation
	// size is the size of the state that was last restored or saved. It determines the timeout of
	// the next restore.
	size int64
	// pending is the last write whose outcome is unknown, or nil.
	pending *hawser.RequestID
}

// fence returns the fencing token for a write: given if it is nonzero, and otherwise the token from
// the client's configuration.
func (a *Agent) fence(given uint64) uint64 { return cmp.Or(given, a.token) }

// ID returns the agent's id, or the zero value if the name is invalid.
func (a *Agent) ID() hawser.AgentID { return a.id }

// Head returns the number of the head that the handle last restored or saved, or 0 if there is
// none.
func (a *Agent) Head() uint64 { return a.position().head }

// Seen returns the highest version number that the handle has observed, including that of a delete,
// and its generation. These values go into the [hawser.RequestID] of the next write. Both are 0
// until the handle has observed a version.
func (a *Agent) Seen() (generation hawser.Generation, number uint64) {
	p := a.position()
	return p.generation, p.seen
}

// Copied returns the number of the version that the client has cached, or 0 if there is none. A
// save on top of that version sends only a delta.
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

// lock acquires the handle's lock, or fails when ctx ends.
func (a *Agent) lock(ctx context.Context, op string) error {
	if a.err != nil {
		return a.err
	}
	if err := ctx.Err(); err != nil {
		return notStarted(op, a.id.String(), err)
	}
	select {
	case a.sem <- struct{}{}: // fast path: ctx.Done would start the budget's timer
		return nil
	default:
	}
	select {
	case a.sem <- struct{}{}:
		return nil
	case <-ctx.Done():
		return notStarted(op, a.id.String(), ctx.Err())
	}
}

func (a *Agent) unlock() { <-a.sem }

// adopt moves the position to a version that this handle saved. Within a generation it never moves
// backward, so a late retry of an old request has no effect.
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

// labelLastSave labels the versions that an owner voted for. Its value is [position.lastSave] at
// the time of the vote.
const labelLastSave = "hawser.last-save"

// lastSave returns the highest version number that was not created by a transaction. A re-executed
// step therefore starts from the same number, whatever transactions committed in between.
func (p position) lastSave() uint64 { return p.seen - p.byTxns }

// newRequestID returns the id of a new request with the condition in o.
func (a *Agent) newRequestID(kind hawser.RequestKind, o *writeOptions) hawser.RequestID {
	p := a.position()
	id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: kind, Agent: a.id, Generation: p.generation, Seen: p.seen}
	latest := hawser.Generation(a.client.generation.Load())
	if p.generation == 0 || o.condition != conditionHandle && latest != p.generation {
		// The handle has observed nothing, or only numbers from another generation.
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
