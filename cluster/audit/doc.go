// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package audit collects the input of the audit trail: which commands to record, who asked for
// them, and which calls were refused before they became commands.
//
// [Of] makes the note that the leader puts before a command. Saves have none, so that the trail
// costs them nothing and cannot hold them up.
//
// The words of an entry are in the Note method of its command, in package fsm or below it. Calls
// that are no command have their words in members.go. gateway/console/src/deeds.ts matches some of them.
//
// A [Gatherer] counts identical refusals and reads over an interval, and then sends a bounded
// number of notes. The interval grows while the calls continue. So a million refused calls fill
// neither the disk nor the log. The Gatherer keeps unsent notes for the next attempt. If it has no
// room for them, it counts them as lost in the node's log. It also sends the events that the node
// has observed to the cluster's history, and [Sentence] describes such an event for people. The
// Gatherer has one goroutine, which Close joins.
package audit
