// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package trials contains drills and measurements that run the built program. The Makefile in
// this folder has their targets, and "make trials" lists them.
package trials
