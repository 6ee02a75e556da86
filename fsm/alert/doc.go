// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package alert stores the open signals. A signal says that an agent, a durable run or a token
// needs a person.
//
// [Find] reads the signals that an agent should have. The leader compares them with the stored
// signals, and proposes the difference as a [Set]. Set emits one event for each signal that begins.
// The signals are replicated, so a new leader does not repeat an event, and knows which signals the
// webhook has taken.
//
// No other command depends on signals, and archives do not hold them. After a restore the leader
// finds them again.
package alert
