// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package audit collects the input of the audit log: which commands to record, who requested them,
// and which calls were rejected before they became commands.
//
// [Of] builds the note that the leader attaches to a command. Ordinary saves have no note, so
// auditing adds no cost or delay to them.
//
// The text of an entry comes from the Note method of its command, in package fsm or below it. The
// texts for calls that are not commands are in note.go. gateway/console/src/audit.ts matches some
// of them.
//
// A [Collector] counts identical denials and reads over an interval, and then sends a limited
// number of notes. The interval grows while the calls continue, so a million rejected calls fill
// neither the disk nor the log. The Collector keeps unsent notes for the next attempt. Calls beyond
// its capacity are only counted. The Collector also sends the events that the node has observed to
// the cluster's history, and [Sentence] describes such an event for users. The Collector has one
// goroutine, which Close waits for.
package audit
