// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import "time"

// Shared distributes breaker states among the instances of an agent, so that each instance need not
// discover a failing target on its own. Use a [Board] or your own implementation, which must be
// safe for concurrent use. Load is called before each attempt and must answer from memory. Publish
// is called during attempts and must not block. An implementation may lose updates, in which case a
// breaker relies on its own instance's results.
type Shared interface {
	// Load returns the last published state of a target, or the zero value. If the state is Open
	// and Until is in the future, this instance does not call the target either. After that time
	// one trial attempt decides, unless another instance has published Closed.
	Load(target string) SharedState
	// Publish announces that a local breaker has opened or closed. Until uses this machine's clock,
	// so the instances' clocks should agree within about a second.
	Publish(s SharedState)
}

// SharedState is the breaker state of a target that instances share.
type SharedState struct {
	Target string `json:"target"`
	// State is Open or Closed.
	State State `json:"state"`
	// Until is when the target may be tried again. It is zero if State is Closed.
	Until time.Time `json:"until,omitzero"`
}
