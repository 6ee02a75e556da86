// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package short has the tests of the short programs in its folders. README.md shows the programs.
package short
