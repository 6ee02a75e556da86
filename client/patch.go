// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Patched is the state that results from applying a delta to a version; see [Agent.Patch]. It is
// also a [SaveOption]. A save of State with this option shortens and stores that delta, which is
// cheaper than computing a new one. It does so even if the client's cache cannot hold the version.
type Patched struct {
	// State must not be modified. It is valid until [Patched.Release] is called.
	State []byte

	delta []byte
	// base is the version to which delta applies. It may belong to cache, but Patched is not one of its users.
	base  *cachedState
	cache *cache
}

// maxPooledState is the capacity in bytes of the largest buffer that stateBuffers keeps.
const maxPooledState = 64 << 20

// stateBuffers holds the buffers of released Patched values, as *[]byte.
var stateBuffers sync.Pool

// Patch applies a delta (internal/codec/delta/FORMAT.md) to the version with the given number. It
// is meant for proxies whose senders compute deltas. It reads the version from any node that has it,
// and does not move the handle's position. The delta must not be modified while the result is in
// use.
//
// The error matches hawser.ErrKeyframeNeeded if the delta does not apply to the version. Other
// errors are those of [Agent.Restore].
func (a *Agent) Patch(ctx context.Context, number uint64, difference []byte) (*Patched, error) {
	if a.err != nil {
		return nil, a.err
	}
	ctx, cancel := a.client.budget(ctx, 0)
	defer cancel()
	kept := a.client.cache.acquire(a.id)
	defer a.client.cache.release(kept)
	// The version is requested even if it is cached, so that the node checks the caller's right to read it.
	read := readOptions{version: number, stale: true, noMessages: true, base: kept, sharesState: true}
	cp, at, err := a.restore(ctx, read)
	if errors.Is(err, hawser.ErrNotFound) { // the node has not applied that version yet
		read.stale = false
		cp, at, err = a.restore(ctx, read)
	}
	if err != nil {
		return nil, err
	}
	var spare []byte
	if buffer, ok := stateBuffers.Get().(*[]byte); ok {
		spare = *buffer
	}
	state, err := delta.ApplyInto(spare, cp.State, difference, hawser.MaxStateSize)
	if err != nil {
		return nil, &hawser.Error{
			Code: hawser.CodeKeyframeNeeded, Op: "patch", Key: a.id.String(), Msg: fmt.Sprintf("the delta does not apply to version %d: %v", number, err),
		}
	}
	base := kept
	if kept == nil || kept.number != at.number || kept.sha != at.sha {
		base = &cachedState{versionMeta: at, state: cp.State}
	}
	return &Patched{State: state, delta: difference, base: base, cache: a.client.cache}, nil
}

// Release lets a later call of [Agent.Patch] reuse the memory of p.State. Calling it is optional.
func (p *Patched) Release() {
	if buffer := p.State; buffer != nil && cap(buffer) <= maxPooledState {
		stateBuffers.Put(&buffer)
	}
	p.State = nil
	p.base = nil
}

func (p *Patched) applySave(o *saveOptions) { o.patched = p }

// retainBase returns the base of p for a save of a, or nil if there is none. The caller must pass it to
// [cache.release]. p may be nil.
func (p *Patched) retainBase(a *Agent) *cachedState {
	if p == nil || p.base == nil || p.cache != a.client.cache || p.base.agent != a.id || !p.cache.retain(p.base) {
		return nil
	}
	return p.base
}

// content returns the delta of p in the form in which the cluster stores it. It returns false if p
// is nil, or if applying that delta to base does not produce state.
func (p *Patched) content(base, state []byte) (record.Content, bool) {
	if p == nil {
		return record.Content{}, false
	}
	d, ok := delta.Refine(base, p.delta, state)
	if !ok || !delta.Produces(base, d, state) {
		return record.Content{}, false
	}
	return record.Content{Kind: record.Delta, Encoding: record.Raw, Size: uint64(len(d)), CRC32C: record.Checksum(d), Data: d}, true
}
