// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !sim

package world

import "fmt"

// Runnable reports whether the program was built with [BuildFlags].
const Runnable = false

func idleLocks() error { return fmt.Errorf("build this program with %q", BuildFlags()) }
