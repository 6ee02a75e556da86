// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package signal runs on the leader, and keeps the stored signals (package fsm/signal) up to date.
//
// A [Finder] looks at an agent for four reasons: a command may have changed the agent's signals, its
// owner has begun or ended a long wait for a service, an earlier look has asked for another, or the
// sweep has reached the agent. The sweep reads 5,000
// agents a second. It runs when a term begins, when the feature level rises, and every hour, so it finds whatever the Finder
// had no room for, or an earlier leader has missed.
//
// An ordinary save costs one lookup of a label. The Finder remembers at most 100,000 agents that
// have changed, 100,000 that need another look, and 10,000 workflows without a worker.
//
// Package lead runs [Finder.Run], the only goroutine.
package signal
