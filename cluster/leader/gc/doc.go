// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package gc implements retention, garbage collection and compaction.
//
// A [Janitor] runs on the leader. It does the following:
//   - It removes the versions that retention does not keep, and erases the bytes of versions that a
//     user removed.
//   - It deletes agents that have been idle for longer than their policy allows, and reclaims the
//     storage of deleted agents.
//   - It gives a segment a new keyframe, so that the unused contents before the keyframe can be
//     removed.
//   - It removes abandoned uploads and the tombstones of long-deleted agents.
//   - It resumes retention when the pause after a restore has ended.
//   - It raises the feature level once every member supports the level.
//
// Each task has its own goroutine, and the tasks take turns at proposing, so no task can starve
// another. [Janitor.Unfinished] reports tasks that fall behind, and [Janitor.Backlog] the work that
// remains.
//
// The cost of a pass does not depend on the length of a history. Scans resume at bookmarks (see
// history.Bookmarks), and only the segment after a removed range is checked for a rewrite. Whole
// histories are read once per term.
//
// With many agents, most passes read only the agents that have changed or whose time is near; see
// search.go.
//
// The state machine makes the final decisions, in bounded commands, so two janitors that both
// believe they lead do no harm.
//
// The janitor paces itself by the latency of its own commands, so that saves hardly slow down. It
// builds keyframes outside the command path, and compares each keyframe with the state that it
// represents. If the replaced content has changed in the meantime, the state machine rejects the
// keyframe.
//
// The job of [SweepAfter] also runs on the leader. It aborts overdue transactions ten times per second, and removes
// finished transactions.
//
// A [Compactor] runs on every node and frees the disk space of removed data. It owns one goroutine,
// which its Close method stops. Package leader runs Janitor and Sweep.
package gc
