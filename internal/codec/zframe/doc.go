// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package zframe compresses data into a single plain zstd frame, and decompresses only such frames.
//
// A plain frame declares its size, uses no dictionary, needs a window of at most [MaxWindow], and
// has no bytes before or after it. The zstd library also accepts multiple frames, skippable frames,
// larger windows and undeclared sizes. [Walker] and [Check] reject these from the headers alone, so
// that streaming and one-shot decoders accept the same input.
//
// [Pack], [Unpack] and [UnpackTo] start no goroutines, keep no state except pools, and are safe for
// concurrent use. Errors carry no context; callers add it.
package zframe
