// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package alert raises alerts on the leader and posts them to the webhook.
//
// It keeps the stored signals (package fsm/alert) up to date.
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
// Package leader runs [Finder.Run], its only goroutine.
//
// It also posts new signals (package fsm/alert) to a URL.
//
// The stored signals are the queue, so a receiver that is slow or away costs no memory and delays
// nothing else. A [Sender] marks signals as sent after the receiver has answered. So each signal
// that stays open arrives at least once, and twice if the leader fails in between.
//
// The URL may be a secret. No error or log line of a Sender contains a part of it.
//
// Package leader runs [Sender.Run], its only goroutine.
package alert
