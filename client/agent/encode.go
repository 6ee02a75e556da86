// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/client/internal/cpugate"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/unknown"
)

// codecGate returns the gate that a goroutine passes before it encodes or decodes a state.
func (r *runner[S]) codecGate() *cpugate.Gate { return link.Of(r.client).CodecGate() }

// awaitCPU waits until the caller may encode or decode a state of the given size. The wait outlasts the
// ownership, so that agents that lose their claims together do not all continue at once.
func (t *ownership[S]) awaitCPU(size int) cpugate.Pass {
	return t.codecGate().Await(size)
}

// expectedSize returns the presumable size of the next encoded state.
func (r *runner[S]) expectedSize() int { return int(r.stateSize.Load()) }

// initialSizes maps each type of state to the size of the initial state that was last encoded.
var initialSizes sync.Map

// encodeInitial encodes the state of a new agent. Such a state is presumably as large as that of the last
// new agent of its type, and large if there was none.
func (t *ownership[S]) encodeInitial() ([]byte, error) {
	size := cpugate.Large
	if last, ok := initialSizes.Load(reflect.TypeFor[S]()); ok {
		size = last.(int)
	}
	defer t.awaitCPU(size).Leave()
	data, err := t.encodeNow(t.state, nil)
	initialSizes.Store(reflect.TypeFor[S](), len(data))
	return data, err
}

// encode encodes the state and its unknown fields into bytes that are never modified.
func (t *ownership[S]) encode(state *S, fields *unknown.Fields) ([]byte, error) {
	defer t.awaitCPU(t.expectedSize()).Leave()
	return t.encodeNow(state, fields)
}

// encodeNow is like encode for a caller that has passed the gate.
func (t *ownership[S]) encodeNow(state *S, fields *unknown.Fields) ([]byte, error) {
	data, err := t.cfg.Codec.Encode(state)
	if err != nil {
		return nil, fmt.Errorf("agent %q: encode the state: %w", t.cfg.Name, err)
	}
	t.stateSize.Store(int64(len(data)))
	if t.cfg.Codec != JSON { // another codec may return bytes that alias the state
		data = slices.Clone(data)
	}
	t.losses.Saved(t.cfg.Logger, t.cfg.bothForms(state, data))
	data, err = fields.Add(data, state)
	if err != nil {
		return nil, &SchemaError{Agent: t.cfg.Name, Version: t.claim.Agent().Head(), Schema: t.cfg.Schema, Want: t.cfg.Schema, Err: err}
	}
	return data, nil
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
