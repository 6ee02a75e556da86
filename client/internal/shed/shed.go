// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package shed defines how a supervisor asks a process to reduce its load.
package shed

import (
	"os"
	"strconv"
)

// Variable is the environment variable that holds the number of requests to shed load.
const Variable = "HAWSER_SHED"

// MaxLevel is the maximum number of times that the load is halved.
const MaxLevel = 10

// Level returns the number of times that this process should halve its load.
func Level() int {
	n, err := strconv.Atoi(os.Getenv(Variable)) //nolint:forbidigo // read directly, so that every program obeys the variable without configuration
	if err != nil {
		return 0
	}
	return min(max(n, 0), MaxLevel)
}
