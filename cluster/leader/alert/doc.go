// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package alert raises alerts on the leader and posts them to the webhook. The API calls an alert a
// signal; package fsm/alert stores them.
//
// # Raising alerts
//
// A [Finder] keeps the stored signals up to date. It checks an agent for four reasons: a command
// may have changed the agent's signals, its owner has begun or ended a long wait for a service, an
// earlier check has scheduled another, or the sweep has reached the agent. The sweep reads 5,000
// agents per second. It runs when a term begins, when the feature level rises, and every hour
// unless the state is unchanged, so it finds any change that the Finder dropped or an earlier leader
// missed.
//
// The Finder does not check due or sleeping agents one by one. It reads the oldest due agent of each
// queue every 5 s, and raises one signal per queue that has no worker.
//
// An ordinary save costs one label lookup. The Finder remembers at most 100,000 changed agents, and
// 100,000 agents that need another check.
//
// # The webhook
//
// A [Sender] posts new signals to a URL. The stored signals are the queue, so a slow or unavailable
// receiver costs no memory and delays nothing else. The Sender marks signals as sent after the
// receiver has answered. Each signal that stays open therefore arrives at least once, and twice if
// the leader fails in between.
//
// The URL may be a secret. No error or log line of a Sender contains any part of it.
//
// Package leader runs [Finder.Run] and [Sender.Run], the only goroutines.
package alert
