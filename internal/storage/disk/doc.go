// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package disk provides the file system through which a node accesses its data directory, and a
// progress tracker that distinguishes a slow disk from a hung one.
//
// Every component of a node takes an [FS] instead of calling the file functions of package os; the
// linter enforces this. Production uses [OS]. Tests substitute package simdisk, so that a simulated
// crash loses the unsynced data of every file.
//
// Archives and operator-supplied files, such as certificates and keys, are outside the data
// directory. They always use the host's file system.
package disk
