// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package faultclock sets the wall clock of a single process.
//
// A program reads the time through a function in the vDSO, which the kernel maps into its memory
// (see vdso(7)). [Attach] overwrites that function with one that makes the system call and adds an
// offset to the wall clock. The monotonic clock is unaffected. The caller needs permission to write
// to the process's memory.
package faultclock
