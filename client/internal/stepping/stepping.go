// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package stepping lets package client detect that it is called from an agent's step, or from an effect
// within that step. The step then identifies the transactions of that call, and releases the lock on its
// state for those that include its own agent.
//
// A call belongs to a step if it is made on the goroutine of the step or of one of its effects, or with a
// context that either has received. Only the step's own goroutine releases the lock, because the step
// could change the state while another goroutine runs a transaction.
package stepping

import (
	"bytes"
	"context"
	"runtime"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Step is one attempt of an agent's step. Any goroutine may call its functions, except Aside, even after
// the step has returned.
type Step struct {
	Agent hawser.AgentID
	// Cluster returns the id of the agent's cluster.
	Cluster func() wire.ClusterID
	// Aside calls wait, and lets transactions change the agent until wait returns. It returns an error
	// if the step cannot continue. It is nil if the agent does not vote.
	Aside func(wait func()) error
	// Transact runs a transaction of the step.
	Transact func(context.Context, Txn) (hawser.TxnInfo, error)
	// Yield reports that the step waits for another agent, until end is called.
	Yield func() (end func())

	root Scope

	mu    sync.Mutex
	begun []begunEffect // guarded by mu
}

// Scope is a step, or one call of an effect within it. Equal transactions are counted per scope.
type Scope struct {
	Step *Step
	// Effect identifies the effect. It is empty outside of effects.
	Effect string
}

// binding describes the code that a goroutine runs.
type binding struct {
	// scope is nil in the callbacks of a participant.
	scope *Scope
	// holder is the innermost step on the goroutine whose agent votes, or nil.
	holder *Step
}

// bindings maps the ID of a goroutine to its binding.
var bindings sync.Map

type scopeKey struct{}

// Enter records that the calling goroutine runs the step, until leave is called. It returns the step's
// context.
func (s *Step) Enter(ctx context.Context) (_ context.Context, leave func()) {
	s.root.Step = s
	return bind(ctx, &s.root)
}

// Context returns a context that belongs to the step.
func (s *Step) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, &s.root)
}

// Outside records that the calling goroutine and the returned context belong to no step, until leave is
// called.
func Outside(ctx context.Context) (_ context.Context, leave func()) { return bind(ctx, nil) }

func bind(ctx context.Context, scope *Scope) (_ context.Context, unbind func()) {
	id := Goroutine()
	found, isNested := bindings.Load(id)
	inner, _ := found.(binding)
	inner.scope = scope
	if scope != nil && scope.Effect == "" && scope.Step.Aside != nil {
		inner.holder = scope.Step
	}
	bindings.Store(id, inner)
	return context.WithValue(ctx, scopeKey{}, scope), func() {
		if isNested {
			bindings.Store(id, found)
		} else {
			bindings.Delete(id)
		}
	}
}

// bindingOf returns the binding of a call. Its scope is nil unless the call belongs to a step. The
// goroutine takes precedence over the context, because an effect's function may use the step's context.
func bindingOf(ctx context.Context, goroutine string) binding {
	found, isBound := bindings.Load(goroutine)
	b, _ := found.(binding)
	if !isBound {
		b.scope, _ = ctx.Value(scopeKey{}).(*Scope)
	}
	return b
}

// Goroutine returns the ID of the calling goroutine, parsed from the first line of its stack trace:
// "goroutine 18 [running]:".
func Goroutine() string {
	var trace [32]byte
	return string(bytes.Fields(trace[:runtime.Stack(trace[:], false)])[1])
}
