// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"fmt"
	"log/slog"
	"time"
)

// EventKind identifies the type of an [Event].
type EventKind uint8

// The kinds of events.
const (
	// Waiting means that this instance has requested the agent, which another instance may own.
	Waiting EventKind = iota + 1
	// Owned means that this instance has become the agent's owner.
	Owned
	// Restored means that the state was restored from a version. Version 0 means a new state.
	Restored
	// Bad means that a version is damaged, cannot be decoded or fails the check.
	Bad
	// RolledBack means that the agent was rolled back to its newest valid version.
	RolledBack
	// Saved means that a version was saved.
	Saved
	// SaveFailed means that a save failed and will be retried.
	SaveFailed
	// Lost means that this instance no longer owns the agent.
	Lost
	// Ended means that the agent finished, was stopped, or failed.
	Ended
	// Finished means that another instance ran the agent's last step, so this instance runs no
	// step.
	Finished
	// Stalled means that a step failed with a transient error, that its save sends to an agent that
	// does not exist yet, that a served save waits for a full inbox, that a step has conflicted with
	// transactions twice in a row, or that an effect needs a resolution (Config.WaitForResolution). The
	// step or the save is retried until it succeeds.
	// Another Stalled event follows only if the reason changes.
	Stalled
)

var kinds = [...]string{"", "waiting", "owned", "restored", "bad version", "rolled back", "saved", "save failed", "ownership lost", "ended", "finished elsewhere", "stalled"}

// String returns a short description of the kind.
func (k EventKind) String() string {
	if int(k) < len(kinds) && k > 0 {
		return kinds[k]
	}
	return fmt.Sprintf("event kind %d", uint8(k))
}

// Event describes something that happened to an agent that this process runs.
type Event struct {
	Kind  EventKind
	Agent string
	At    time.Time
	// Version is the version that the event concerns, or 0.
	Version uint64
	// Err is the cause of the event, or nil.
	Err error
}

// level returns the log level for events of this kind.
func (k EventKind) level() slog.Level {
	switch k {
	case Saved, Waiting:
		return slog.LevelDebug
	case Bad, RolledBack, SaveFailed, Lost, Stalled:
		return slog.LevelWarn
	case Owned, Restored, Ended, Finished:
	}
	return slog.LevelInfo
}
