// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "fmt"

// Action is a remedy for a failure.
type Action uint8

// The actions.
const (
	// Restart starts the agent again.
	Restart Action = iota + 1
	// RollBack rolls the agent back to the newest readable version that its program has not
	// rejected, and restarts it.
	RollBack
	// Redeploy starts the previous build.
	Redeploy
	// Shed restarts the agent with less load or with more memory.
	Shed
	// HandOver makes the process save and exit, so that a waiting instance gets the agent, and
	// restarts the process as a standby.
	HandOver
	// Stop stops the agent and quarantines it.
	Stop
)

var actions = [...]string{"", "restart", "roll back", "redeploy", "shed", "hand over", "quarantine"}

// String returns the name of the action.
func (a Action) String() string {
	if int(a) < len(actions) && a > 0 {
		return actions[a]
	}
	return fmt.Sprintf("action %d", uint8(a))
}

// For returns the default action for a kind of failure.
func For(f Failure) Action {
	switch f {
	case CorruptState:
		return RollBack
	case FailedDeployment:
		return Redeploy
	case ExhaustedResources:
		return Shed
	case Stuck:
		return HandOver
	case Forbidden:
		return Stop
	case None, Crash, Outage:
	}
	return Restart
}
