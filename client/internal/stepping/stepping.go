// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package stepping lets Client.Transact detect that it is called from an agent's step. A step holds
// the lock on its agent's state, so a transaction that includes the same agent would otherwise
// deadlock with the step.
//
// A step is identified by its goroutine, not by its context. The context may be passed to other
// goroutines, and the step could then change the state while one of them runs a transaction.
package stepping

import (
	"bytes"
	"runtime"
	"slices"
	"sync"

	"github.com/hawserdb/hawser"
)

type stepper struct {
	agent hawser.AgentID
	aside func(wait func()) error
}

// steppers maps the ID of each goroutine that runs steps to its stepper.
var steppers sync.Map

// Enter records that the calling goroutine runs the steps of an agent, until leave is called. If
// that goroutine later calls [Wait], Wait passes its blocking function to the callback named aside.
// The callback must call that function, and must let transactions change the agent while the
// function runs. The callback returns an error if the step cannot continue.
func Enter(agent hawser.AgentID, aside func(wait func()) error) (leave func()) {
	id := Goroutine()
	outer, isNested := steppers.Swap(id, stepper{agent, aside})
	return func() {
		if isNested {
			steppers.Store(id, outer)
		} else {
			steppers.Delete(id)
		}
	}
}

// Wait calls the function wait. If the caller is a step of one of the given agents, transactions
// may change that agent's state until wait returns. Wait returns an error only if that step cannot
// continue.
func Wait(agents []hawser.AgentID, wait func()) error {
	found, _ := steppers.Load(Goroutine())
	if s, ok := found.(stepper); ok && slices.Contains(agents, s.agent) {
		return s.aside(wait)
	}
	wait()
	return nil
}

// Goroutine returns the ID of the calling goroutine, parsed from the first line of its stack trace:
// "goroutine 18 [running]:".
func Goroutine() string {
	var trace [32]byte
	return string(bytes.Fields(trace[:runtime.Stack(trace[:], false)])[1])
}
