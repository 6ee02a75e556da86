// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package messagecmd implements "hawser message".
package messagecmd
