// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package logging routes the output of libraries that use hclog or the standard logger to the
// process's slog handler.
//
// The handler controls the level, and a library's SetLevel has no effect on it. Both adapters are
// safe for concurrent use and start no goroutines.
package logging
