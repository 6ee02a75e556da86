// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/cpugate"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/roundtrip"
	"github.com/hawserdb/hawser/client/internal/unknown"
)

// codecGate returns the gate that a goroutine passes before it encodes or decodes a state.
func (r *runner[S]) codecGate() *cpugate.Gate { return link.Of(r.client).CodecGate() }

// awaitCPU waits until the caller may encode or decode a state of the given size. The wait outlasts the
// ownership, so that agents that lose their claims together do not all continue at once.
func (t *ownership[S]) awaitCPU(size int) cpugate.Pass {
	return t.codecGate().Await(size)
}

// growths maps each type of state to an *atomic.Int64; see [growthOf].
var growths sync.Map

// growthOf returns the number of bytes by which the last encoded state of type S has grown. Before the
// first one, it assumes a large state.
func growthOf[S any]() *atomic.Int64 {
	growth, ok := growths.Load(reflect.TypeFor[S]())
	if !ok {
		assumed := new(atomic.Int64)
		assumed.Store(cpugate.Large)
		growth, _ = growths.LoadOrStore(reflect.TypeFor[S](), assumed)
	}
	return growth.(*atomic.Int64)
}

// expectedSize estimates the size of the next encoded state. The agents of a fleet tend to grow alike, so
// the estimate also holds if they all start with large states, or all receive large results.
func (r *runner[S]) expectedSize() int { return int(r.stateSize.Load() + growthOf[S]().Load()) }

// recordSize records the size of an encoded state.
func (r *runner[S]) recordSize(size int) {
	before := r.stateSize.Swap(int64(size))
	growthOf[S]().Store(max(int64(size)-before, 0))
}

// encode encodes the state and its unknown fields into bytes that are never modified.
func (t *ownership[S]) encode(state *S, fields *unknown.Fields) ([]byte, error) {
	defer t.awaitCPU(t.expectedSize()).Leave()
	return t.encodeNow(state, fields)
}

// encodeNow is like encode for a caller that has passed the gate.
func (t *ownership[S]) encodeNow(state *S, fields *unknown.Fields) ([]byte, error) {
	data, err := encodeState(t.cfg.Codec, t.parts, state)
	if err != nil {
		return nil, fmt.Errorf("agent %q: encode the state: %w", t.cfg.Name, err)
	}
	t.recordSize(len(data))
	if t.cfg.Codec != JSON { // another codec may return bytes that alias the state
		data = slices.Clone(data)
	}
	if err := t.cfg.checkLosses(state, data); err != nil {
		return nil, err
	}
	data, err = fields.Add(data, state)
	if err != nil {
		return nil, &SchemaError{Agent: t.cfg.Name, Version: t.headNumber(), Schema: t.cfg.Schema, Want: t.cfg.Schema, Err: err}
	}
	return data, nil
}

// headNumber returns the agent's newest version. The votes of a [claimlessVoter] have no claim.
func (t *ownership[S]) headNumber() uint64 {
	if t.claim == nil {
		return t.startVersion
	}
	return t.claim.Agent().Head()
}

// refusedStateError reports a state that would lose data in a save. It matches hawser.ErrInvalid.
type refusedStateError struct{ error }

// Unwrap returns the cause.
func (e refusedStateError) Unwrap() error { return e.error }

// checkLosses returns a refusedStateError if decoding data would not return the data of state.
func (c *Config[S]) checkLosses(state *S, data []byte) error {
	var err error
	if c.Codec == JSON {
		err = roundtrip.CheckState(state, data)
	} else if state != nil {
		err = roundtrip.CheckEncoded(state, data, c.Codec.Decode)
	}
	if err == nil {
		return nil
	}
	msg := fmt.Sprintf("cannot store the %v", reflect.TypeFor[S]())
	return refusedStateError{&hawser.Error{Code: hawser.CodeInvalid, Op: "save", Key: c.Name, Msg: msg, Err: err}}
}

// encodeForNext is like encodeNow, and also returns the unknown fields for the next change of the state.
func (t *ownership[S]) encodeForNext(state *S, fields *unknown.Fields) ([]byte, *unknown.Fields, error) {
	data, err := t.encodeNow(state, fields)
	if err != nil || fields == nil {
		return data, nil, err
	}
	fields, err = unknown.Find(data, state)
	return data, fields, err
}
