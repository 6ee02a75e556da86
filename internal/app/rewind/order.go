// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"cmp"
	"strings"

	"github.com/hawserdb/hawser/internal/warning"
)

// Order decides in which order agents return, so that a worker finds the agents that it needs. The agents
// that workers start return after the others, such as a queued job after its run. Every name returns after the
// agents below it, such as a run after its children. The map contains the postponed names.
type Order map[string]bool

// Order returns the order that postpones the agents whose work starts.
func (r Report) Order() Order {
	order := Order{}
	for _, f := range r {
		if f.Kind == warning.WorkStarts {
			order.Postpone(f.Agent)
		}
	}
	return order
}

// Postpone marks an agent that a worker starts, and the names above it.
func (o Order) Postpone(name string) {
	for end := len(name); end > 0; end = strings.LastIndexByte(name[:end], '/') {
		o[name[:end]] = true
	}
}

// Compare orders agents that return one at a time.
func (o Order) Compare(a, b string) int {
	const afterChildren = "/\xff"
	return cmp.Or(o.phase(a)-o.phase(b), strings.Compare(a+afterChildren, b+afterChildren))
}

// CompareStages orders agents that return concurrently. It returns 0 if they may return together.
func (o Order) CompareStages(a, b string) int {
	return cmp.Or(o.phase(a)-o.phase(b), strings.Count(b, "/")-strings.Count(a, "/"))
}

func (o Order) phase(name string) int {
	if o[name] {
		return 1
	}
	return 0
}
