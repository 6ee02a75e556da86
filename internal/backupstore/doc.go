// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package backupstore keeps archives of whole clusters in a [Place], such as a directory.
//
// It names them so that the names sort by time and tell clusters apart ([Name]), writes them whole
// or not at all ([Write]), opens them ([Open]), removes old ones ([Prune]), and takes purged agents
// out of the remaining archives. It touches no file with another name.
package backupstore
