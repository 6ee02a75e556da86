// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package alert stores the open alerts, which the API calls signals. A signal indicates that an
// agent, a durable run or a token needs a person's attention.
//
// [Find] computes the signals that an agent should have. The leader compares them with the stored
// signals, and proposes the difference as a [Set]. Set emits one event for each new signal. Signals
// are replicated, so a new leader does not repeat an event, and knows which signals the webhook has
// accepted.
//
// No other command depends on signals, and archives do not hold them. After a restore the leader
// finds them again.
package alert
