// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package stepping lets Client.Transact find out that its caller is the step of an agent. A step
// holds its agent's state, so a transaction with that agent would wait for the step, and the step
// for the transaction.
//
// The step is recognised by its goroutine, not by its context. A context is handed to other
// goroutines, and while one of them transacts the step may still change the state.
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

// Enter records that the calling goroutine runs the steps of an agent, until leave is called. The
// function aside must call wait, and must let transactions change the agent during that call. aside
// returns an error if the step cannot continue.
func Enter(agent hawser.AgentID, aside func(wait func()) error) (leave func()) {
	id := goroutine()
	outer, isNested := steppers.Swap(id, stepper{agent, aside})
	return func() {
		if isNested {
			steppers.Store(id, outer)
		} else {
			steppers.Delete(id)
		}
	}
}

// Wait calls wait. If the caller is a step of one of the given agents, transactions may change that
// agent during the call. An error then means that the step cannot continue.
func Wait(agents []hawser.AgentID, wait func()) error {
	found, _ := steppers.Load(goroutine())
	if s, ok := found.(stepper); ok && slices.Contains(agents, s.agent) {
		return s.aside(wait)
	}
	wait()
	return nil
}

// goroutine returns the number of the calling goroutine. A stack trace begins with it:
// "goroutine 18 [running]:".
func goroutine() string {
	var trace [32]byte
	return string(bytes.Fields(trace[:runtime.Stack(trace[:], false)])[1])
}
