// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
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
	err    error // non-nil if the agent's name is invalid
	// token is the fencing token from [Config.Fence] if that fence belongs to this agent, and 0
	// otherwise.
	token uint64
	// isInherited is set if the handle was created with the value of HAWSER_AGENT.
	isInherited bool
	// isDue is set if the handle belongs to a [DueClaim], whose saves use up the wake time.
	isDue bool

	// sem is the handle's lock. Every call that changes pos holds it. It is a channel so that
	// waiting can be canceled.
	sem chan struct{}
	// view belongs to the running call of Participate, or is nil.
	view atomic.Pointer[participantView]

	mu  sync.Mutex
	pos position // guarded by mu; moved only while sem is held

	// absence is the error of the last restore that found the agent deleted, or nil. It is separate
	// from pos because it must not tie the handle to a generation of the cluster.
	absence atomic.Pointer[wire.AbsentError]
}

// position is a handle's view of its agent's version history.
type position struct {
	// head is the number of the head that was last restored or saved. It is 0 if the agent does not
	// exist or has not been read.
	head uint64
	// seen is the highest version number that the handle has observed. It exceeds head after a
	// delete, which also consumes a version number, and after a transaction.
	seen uint64
	// byTxns counts the versions that transactions have created since the agent's own last save.
	// It also counts those that a rollback to a cut has undone or created.
	byTxns uint64
	// generation is the cluster generation to which the version numbers in the fields head and seen
	// belong. It is 0 if the handle has observed no version.
	generation hawser.Generation
	// size is the size of the state that was last restored or saved. It determines the timeout of
	// the next restore.
	size int64
	// pending is the last write whose outcome is unknown, or nil.
	pending *hawser.RequestID
	// schema is the schema of head, and wake is its wake time, or nil.
	schema string
	wake   *wakeTime
	// hasState is set once the program has restored or saved through the handle, so that its next
	// state may be based on an earlier one. Only the program's own restore or write then changes head.
	hasState bool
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
	return a.includeAbsence(p.generation, p.seen)
}

// includeAbsence raises a version number of the given generation to the highest number that a
// restore of the deleted agent has reported. Generation 0 matches any generation.
func (a *Agent) includeAbsence(generation hawser.Generation, number uint64) (hawser.Generation, uint64) {
	absence := a.absence.Load()
	if absence == nil || generation != 0 && generation != absence.Generation {
		return generation, number
	}
	return absence.Generation, max(number, absence.Highest)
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
	case a.sem <- struct{}{}: // if the handle's lock is free, avoid calling ctx.Done, which would start a timer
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

// adopt moves the handle's position to a version that this handle saved. The position never moves
// backward within a generation, so a late retry of an old request has no effect.
func (a *Agent) adopt(ctx context.Context, v hawser.Version, generation hawser.Generation) {
	p := a.position()
	if generation == p.generation && v.Number < p.seen {
		return
	}
	if p.head != v.Parent { // a callback may have built on a version that only it has seen
		a.recordHead(ctx, positionAt(v, generation))
		return
	}
	a.setPosition(positionAt(v, generation))
}

func positionAt(v hawser.Version, generation hawser.Generation) position {
	p := position{head: v.Number, seen: v.Number, generation: generation, size: v.Size, schema: v.Schema, wake: wakeOf(v.Labels), hasState: true}
	if v.Resumes != 0 {
		p.byTxns = v.Number - v.Resumes
	} else if v.Txn == "" {
		return p
	}
	if own, err := strconv.ParseUint(v.Labels[labelLastSave], 10, 64); err == nil && own < v.Number {
		p.byTxns = v.Number - own
	}
	return p
}

// learn returns the position of a handle that has learned of the head in next, without its state. A handle
// that has a state keeps its head, so that a save of that state conflicts with the versions in between.
func (p position) learn(next position) position {
	if !p.hasState {
		next.hasState = false
		return next
	}
	if p.head != 0 && p.generation != next.generation { // the numbers of two generations are unrelated
		return p
	}
	p.seen, p.byTxns = next.seen, next.byTxns
	p.generation, p.size = next.generation, next.size
	return p
}

// labelLastSave is a label that an agent's owner puts on the version that it stages when it votes
// in a transaction. The value is the highest version number, at the time of the vote, that no
// transaction created; see [position.lastSave].
const labelLastSave = "hawser.last-save"

// lastSave returns the highest version number that was not created by a transaction. A step that
// runs again gets the same number, even if transactions have committed in between.
func (p position) lastSave() uint64 { return p.seen - p.byTxns }

// newRequestID returns the id of a new request with the condition in o.
func (a *Agent) newRequestID(kind hawser.RequestKind, o *writeOptions) hawser.RequestID {
	p := a.position()
	id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: kind, Agent: a.id, Generation: p.generation, Seen: p.seen}
	latest := hawser.Generation(a.client.generation.Load())
	if p.generation == 0 || o.condition != conditionHandle && latest != p.generation {
		// The handle has seen no version, or has seen only versions from another generation of the
		// cluster. Its version numbers are then meaningless, so the ID uses the latest generation
		// and 0 as the highest number seen.
		id.Generation, id.Seen = latest, 0
	}
	if o.highest != nil {
		id.Generation, id.Seen = o.highest.generation, o.highest.number
	}
	id.Generation, id.Seen = a.includeAbsence(id.Generation, id.Seen)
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

// Show returns the agent's metadata and its head, without content. For a deleted agent, it returns
// the highest version number and no version. It does not move the handle's position. The error
// matches hawser.ErrNotFound if the agent never existed, or was deleted over 30 days ago.
func (a *Agent) Show(ctx context.Context, opts ...ReadOption) (hawser.Agent, error) {
	if a.err != nil {
		return hawser.Agent{}, a.err
	}
	resp, err := a.client.showCall(ctx, a.id, 0, showOptions(opts))
	if err != nil {
		return hawser.Agent{}, err
	}
	return wire.AgentInfoFromProto(resp.GetAgent()), nil
}

// ShowVersion describes one version, without content; 0 is the head. It does
// not move the handle's position. Errors: hawser.ErrNotFound,
// hawser.ErrVersionGone.
func (a *Agent) ShowVersion(ctx context.Context, number uint64, opts ...ReadOption) (hawser.Version, error) {
	if a.err != nil {
		return hawser.Version{}, a.err
	}
	resp, err := a.client.showCall(ctx, a.id, number, showOptions(opts))
	return wire.VersionFromProto(resp.GetVersion()), err
}

func showOptions(opts []ReadOption) readOptions {
	var o readOptions
	for _, opt := range opts {
		opt.applyRestore(&o)
	}
	return o
}

func (c *Client) show(ctx context.Context, agent hawser.AgentID) (hawser.Agent, hawser.Generation, error) {
	resp, err := c.showCall(ctx, agent, 0, readOptions{})
	if err != nil {
		return hawser.Agent{}, hawser.Generation(c.generation.Load()), err
	}
	return wire.AgentInfoFromProto(resp.GetAgent()), hawser.Generation(resp.GetHeader().GetGeneration()), nil
}

func (c *Client) showCall(ctx context.Context, agent hawser.AgentID, number uint64, o readOptions) (*hawserv1.ShowResponse, error) {
	req := &hawserv1.ShowRequest{Agent: wire.AgentToProto(agent), Version: number, Read: o.proto()}
	cl := c.read("show", agent.String(), o)
	cl.risk.missingIsNew = true
	return hawserv1.NewStateClient(cl).Show(ctx, req)
}

// labelFinished is the label of versions that were saved with [Finish].
const labelFinished = "hawser.finished"

// Finish marks the version as the agent's last, meaning that its work is done. [Finished] reads the
// mark. The mark is a label, so it is omitted if the save already has hawser.MaxLabels labels.
func Finish() SaveOption {
	return saveOption(func(o *saveOptions) {
		if len(o.labels) < hawser.MaxLabels {
			o.labels = labelOption{labelFinished: "true"}.add(o.labels)
		}
	})
}

// Finished reports whether a version was saved with [Finish]. A fork or a rollback of one agent is
// never finished, because the agent is meant to run from it. A rollback to a cut keeps the mark.
func Finished(v hawser.Version) bool {
	return v.Labels[labelFinished] != "" && (v.Origin.IsZero() || v.Resumes != 0)
}

// Follow tracks an agent that another process owns. It yields the newest state, and yields again
// after each save. A slow reader skips intermediate states. If the same Client is also waiting in
// Claim, it gets the agent before waiters of equal priority that have cached an older state.
//
// Follow yields nothing while the agent does not exist. It stops when ctx ends or an error occurs.
func (a *Agent) Follow(ctx context.Context) iter.Seq2[Checkpoint, error] { return a.follow(ctx) }

// follow implements Follow, and passes opts to each restore.
func (a *Agent) follow(ctx context.Context, opts ...RestoreOption) iter.Seq2[Checkpoint, error] {
	opts = append(opts, WithoutMessages())
	return func(yield func(Checkpoint, error) bool) {
		if a.err != nil {
			yield(Checkpoint{}, a.err)
			return
		}
		// Use a separate handle, so that the caller's position does not move.
		f := &follower{agent: a.client.Agent(a.id.Name), opts: opts, yield: yield}
		for {
			err := f.follow(ctx)
			switch {
			case f.stopped:
				return
			case errors.Is(err, hawser.ErrCompacted), errors.Is(err, hawser.ErrOverloaded), errors.Is(err, hawser.ErrWrongGeneration):
				continue // the next restore reads the newest state, so the missed events do not matter
			}
			yield(Checkpoint{}, err)
			return
		}
	}
}

type follower struct {
	agent   *Agent
	opts    []RestoreOption
	last    uint64
	yield   func(Checkpoint, error) bool
	stopped bool
}

func (f *follower) follow(ctx context.Context) error {
	begun := false
	for batch, err := range f.agent.client.Watch(ctx, Name(f.agent.id.Name), Kinds(hawser.EventVersionSaved)) {
		if err != nil {
			return err
		}
		if begun && len(batch.Events) == 0 {
			continue
		}
		if !begun {
			begun, f.last = true, 0 // version numbers may be lower after the cluster is restored from an archive
		}
		if n := len(batch.Events); n > 0 && batch.Events[n-1].Number <= f.last {
			continue
		}
		if err := f.restore(ctx); err != nil || f.stopped {
			return err
		}
	}
	return ctx.Err()
}

func (f *follower) restore(ctx context.Context) error {
	cp, err := f.agent.Restore(ctx, f.opts...)
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	if cp.Version.Number != f.last {
		f.last = cp.Version.Number
		f.stopped = !f.yield(cp, nil)
	}
	return nil
}
