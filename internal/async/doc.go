// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package async has helpers for goroutines, timers and parallel calls.
//
// A [Group] runs background goroutines until it is closed. [Sleep] is a cancelable sleep.
// [Each] is a parallel loop with a limit.
// [PollEach] calls several nodes in parallel. [VirtualTime] indicates that the process uses the
// virtual time of testing/synctest, which kernel clocks do not follow.
package async
