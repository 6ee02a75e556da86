// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stepping

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser"
)

// effectName identifies an effect of any agent within the step.
func (s *Step) effectName(agent hawser.AgentID, id string) string {
	if agent == s.Agent {
		return "effect/" + id
	}
	return "effect-of/" + agent.String() + " " + id
}

// EnterEffect records that the calling goroutine runs the function of an effect, until leave is called. It
// returns that function's context. Outside of a step it does nothing.
func EnterEffect(ctx context.Context, agent hawser.AgentID, id string) (_ context.Context, leave func()) {
	outer := bindingOf(ctx, Goroutine()).scope
	if outer == nil {
		return ctx, func() {}
	}
	return bind(ctx, &Scope{Step: outer.Step, Effect: outer.Step.effectName(agent, id)})
}

// begunEffect is an effect without a function. It extends from its beginning to its end, on the goroutine
// that has begun it.
type begunEffect struct {
	goroutine    string
	outer, scope *Scope
}

// BeginEffect is like [EnterEffect] for an effect that has no function, and lasts until [EndEffect].
func BeginEffect(ctx context.Context, agent hawser.AgentID, id string) {
	goroutine := Goroutine()
	outer := bindingOf(ctx, goroutine).scope
	if outer == nil {
		return
	}
	s := outer.Step
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun = append(s.begun, begunEffect{goroutine, outer, &Scope{Step: s, Effect: s.effectName(agent, id)}})
}

// EndEffect calls [Step.EndEffect] if the call belongs to a step.
func EndEffect(ctx context.Context, agent hawser.AgentID, id string) {
	if scope := bindingOf(ctx, Goroutine()).scope; scope != nil {
		scope.Step.EndEffect(agent, id)
	}
}

// EndEffect ends an effect of [BeginEffect].
func (s *Step) EndEffect(agent hawser.AgentID, id string) {
	name := s.effectName(agent, id)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun = slices.DeleteFunc(s.begun, func(e begunEffect) bool { return e.scope.Effect == name })
}

// innermost returns the scope of the last effect that the goroutine has begun within outer, or else outer.
func (s *Step) innermost(outer *Scope, goroutine string) *Scope {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range slices.Backward(s.begun) {
		if e.outer == outer && e.goroutine == goroutine {
			return e.scope
		}
	}
	return outer
}
