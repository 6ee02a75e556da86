// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package backupstore stores archives of whole clusters in a [Place], such as a directory.
//
// Archive names sort by time and identify the cluster ([Name]). The package writes archives
// atomically ([Write]), opens them ([Open]), removes old ones ([Prune]), and removes purged agents
// from the remaining ones ([Purge]). It ignores files with other names.
//
// Increments contain the changes since an earlier backup. A full archive and the increments after it
// form a chain. [FindTip] finds the point at which the next increment starts, and [OpenChain] opens
// the state at an increment as an archive.
//
// A location has one history and one key. A reader calls [Choose], which refuses to choose between
// histories. A writer calls [CheckKey] before it writes an archive.
package backupstore
