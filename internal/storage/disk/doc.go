// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package disk is the disk of a node: the one file system through which the node reaches its data
// directory, and the progress that tells a slow disk from a hung one.
//
// Every part of a node takes an [FS] and calls no file function of package os; the linter enforces
// that. In production the file system is [OS]. Tests put package simdisk in its place, so that a
// crash loses what was not synced in every file of the node.
//
// Files that the operator gives, such as certificates and keys, and archives are not in the data
// directory. They always use the host's file system.
package disk
