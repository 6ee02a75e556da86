// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package dispatch gives due agents to waiting workers. Package fsm/queue holds the index of due
// agents, and chooses among them.
//
// # Waiting calls
//
// The calls for one prefix form a group, which one goroutine serves in rounds. A round begins when a
// call arrives or ends, when a command puts an agent on a timeline of the prefix, when the next
// wake time comes, or when a test clock jumps. Nothing polls, so sleeping agents cost nothing.
//
// A round applies the command of each call, in order of arrival, to a scratch copy of the state. It
// proposes only the commands that claim an agent there, so the other calls cause no log entry and
// keep their places. The state machine decides again when it applies a command. A wrong prediction
// therefore costs a log entry, and cannot exceed a limit.
//
// If a caller has gone by the time its command is applied, the round releases the new claims before
// the next round begins. A retry of the call thus never receives a claim that is about to be released.
//
// # Full inboxes
//
// An agent whose step was given up for a full inbox waits until the Dispatcher wakes it. The Dispatcher wakes
// only as many senders as fit, and reserves their room in its own memory until their steps end. If no woken
// sender ends a step for 10 s, it offers the room to the next ones. So an agent waits indefinitely only if its save
// would be refused, and a wait blocks no step that could succeed.
//
// # Goroutines
//
// Package leader runs [Dispatcher.Run], which also runs the backfills of the index, and starts one
// goroutine for the senders of full inboxes. A group's goroutine
// ends when it has no call and no worker's definition of a limit is in use. It
// starts one goroutine per proposal. Run waits for all of them.
package dispatch
