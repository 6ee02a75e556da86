// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package archiveview answers queries about an archive with the types that a cluster returns for the same
// queries. It reads the file as a stream, and writes no temporary files. A query outside the archive's
// scope fails, because an empty answer would be wrong.
package archiveview
