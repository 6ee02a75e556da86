// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package archivethread finds the agents of conversations in archives and increments, for purges and
// partial restores. Package thread does the same in a cluster.
package archivethread
