// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package virtual says whether the process runs in the virtual time of testing/synctest, which the
// kernel's clocks do not follow.
package virtual

// Time is true in a simulation, which sets it before it starts a client.
var Time bool
