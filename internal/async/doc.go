// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package async has helpers for goroutines, timers and parallel calls.
//
// A [Group] runs work in the background until its owner closes.
//
// [Sleep] waits for a time, unless a context ends first.
//
// [PollEach] asks several nodes one question at the same time.
//
// [VirtualTime] says whether the process runs in the virtual time of testing/synctest, which the
// kernel's clocks do not follow.
package async
