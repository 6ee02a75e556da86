// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package abortreason holds the reasons of aborted transactions on which the Go client acts. The reasons are
// replicated and compared, so they must never change.
package abortreason

// Abandoned is the reason with which a save aborts the undecided transactions of an earlier claim's step.
const Abandoned = "the step that began it has lost its agent, and will not be repeated"
