// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package effectcmd implements "hawser effect".
package effectcmd
