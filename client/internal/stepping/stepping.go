// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package stepping lets Client.Transact detect that it is called from an agent's step. A step holds
// the lock on its agent's state, so a transaction that includes the same agent would otherwise
// deadlock with the step.
//
// Only the step's own goroutine releases that lock. The step's context may be passed to other
// goroutines, and the step could then change the state while one of them runs a transaction.
package stepping

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"

	"github.com/hawserdb/hawser"
)

// Stepper describes an agent whose steps a goroutine runs.
type Stepper struct {
	Agent hawser.AgentID
	// Aside calls wait, and lets transactions change the agent until wait returns. It returns an error
	// if the step cannot continue. It is nil if the agent does not vote.
	Aside func(wait func()) error
	// Observe calls run, which runs a transaction of a step. id is empty unless the program chose it.
	// Any goroutine may call Observe.
	Observe func(id string, run func() error)
}

// steppers maps the ID of each goroutine that runs steps to its Stepper.
var steppers sync.Map

type stepperKey struct{}

// Enter records that the calling goroutine runs the steps of an agent, until leave is called. It
// returns the context for those steps.
func Enter(ctx context.Context, s Stepper) (_ context.Context, leave func()) {
	id := Goroutine()
	found, _ := steppers.Load(id)
	outer, isNested := found.(Stepper)
	if isNested && s.Aside == nil { // the outer step still holds its agent's state
		s.Agent = outer.Agent
		s.Aside = outer.Aside
	}
	steppers.Store(id, s)
	return context.WithValue(ctx, stepperKey{}, Stepper{Observe: s.Observe}), func() {
		if isNested {
			steppers.Store(id, outer)
		} else {
			steppers.Delete(id)
		}
	}
}

// Transact calls run, which runs a transaction of the given agents. If the caller is a step of one of
// them, transactions may change that agent's state until run returns. Transact returns the error of run,
// joined with the reason if that step cannot continue.
func Transact(ctx context.Context, id string, agents []hawser.AgentID, run func() error) (err error) {
	found, isStep := steppers.Load(Goroutine())
	if !isStep {
		found = ctx.Value(stepperKey{})
	}
	s, ok := found.(Stepper)
	if !ok {
		return run()
	}
	wait := func() {
		s.Observe(id, func() error {
			err = run()
			return err
		})
	}
	if s.Aside == nil || !slices.Contains(agents, s.Agent) {
		wait()
	} else if lost := s.Aside(wait); lost != nil {
		return errors.Join(lost, err)
	}
	return err
}

// Goroutine returns the ID of the calling goroutine, parsed from the first line of its stack trace:
// "goroutine 18 [running]:".
func Goroutine() string {
	var trace [32]byte
	return string(bytes.Fields(trace[:runtime.Stack(trace[:], false)])[1])
}
