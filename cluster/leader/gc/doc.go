// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package gc does a cluster's housekeeping.
//
// A [Janitor] works on the leader. It removes the versions that retention does not keep, and erases
// the bytes of versions that a user removed. It deletes agents that have been idle for as long as
// their policy says, and reclaims what deleted agents have left behind. It gives a segment a new
// keyframe so that the unused contents before the keyframe can be removed. It removes abandoned
// uploads and the counters of long-deleted agents. It raises the feature level once every member
// supports the level. The state machine decides all of this, in bounded commands, so two janitors
// that both believe they lead do no harm.
//
// The janitor paces itself by the latency of its own commands, so that saves hardly slow down. It
// builds keyframes outside the command path, and compares each keyframe with the state that it
// represents. If the replaced content has changed in the meantime, the machine refuses the
// keyframe.
//
// [Sweep], also on the leader, aborts overdue transactions ten times a second, and removes finished
// transactions.
//
// A [Compactor], on every node, frees the disk space of removed data. It owns one goroutine, ended
// and joined by its Close. Package leader runs Janitor and Sweep.
package gc
