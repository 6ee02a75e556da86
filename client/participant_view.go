// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/hawserdb/hawser/client/internal/stepping"
)

// participantView separates the versions that a participant has seen from those that the rest of
// the program has seen. Both use one handle, but only the latter may become the condition of the
// program's next save. A call belongs to the participant if it has a callback's context, or is made
// on the callbacks' goroutine.
type participantView struct {
	agent *Agent
	// goroutine runs the callbacks.
	goroutine string
	// movesHandle is set for package agent, which applies every commit to the state that it saves.
	movesHandle bool
	// restored is the last head that a callback has seen. The handle's lock guards it.
	restored uint64
}

// viewKey is the context key of a handle's participantView.
type viewKey struct{ agent *Agent }

func (a *Agent) newView(ctx context.Context) *participantView {
	return &participantView{agent: a, goroutine: stepping.Goroutine(), movesHandle: stepping.AppliesCommits(ctx, a.id)}
}

// viewOf returns the view of the handle's participant if the caller is one of its callbacks, and
// nil otherwise.
func (a *Agent) viewOf(ctx context.Context) *participantView {
	if v, ok := ctx.Value(viewKey{a}).(*participantView); ok {
		return v
	}
	// The saves of package agent need not pay for this check.
	if v := a.view.Load(); v != nil && !v.movesHandle && v.goroutine == stepping.Goroutine() {
		return v
	}
	return nil
}

// observe records a head that only the participant has seen. The caller holds the handle's lock.
func (v *participantView) observe(next position) {
	p := v.agent.position()
	sameGeneration := p.generation == next.generation
	switch {
	case sameGeneration && (next.seen < p.seen || next.head == p.head):
		return
	case v.movesHandle:
		p = next
	case sameGeneration || p.generation == 0:
		p.seen, p.byTxns = next.seen, next.byTxns
		p.generation, p.size = next.generation, next.size
	}
	v.agent.setPosition(p)
}

// recordHead records a head that the caller has restored or written. The caller holds the handle's lock.
func (a *Agent) recordHead(ctx context.Context, next position) {
	v := a.viewOf(ctx)
	if v == nil {
		a.setPosition(next)
		return
	}
	v.restored = next.head
	v.observe(next)
}

// recordRead records that the program has restored a version by its number. If the handle is at
// that version, the program has the handle's state.
func (a *Agent) recordRead(ctx context.Context, number uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if number == a.pos.head && a.viewOf(ctx) == nil {
		a.pos.hasState = true
	}
}

// resolveCondition determines the version that a write expects, unless its options specify one. A
// callback's write follows the callback's own restore. The caller holds the handle's lock.
func (a *Agent) resolveCondition(ctx context.Context, op string, o *writeOptions) error {
	if o.id != nil || o.condition != conditionHandle {
		return nil
	}
	if err := a.resolvePending(ctx, op); err != nil {
		return err
	}
	p := a.position()
	if v := a.viewOf(ctx); v != nil && v.restored == p.seen && v.restored > p.head {
		o.condition, o.expect = conditionVersion, v.restored
	}
	return nil
}
