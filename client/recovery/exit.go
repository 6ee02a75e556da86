// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
)

// Exit codes with which a process reports why it exited. They come from sysexits.h of 4.3BSD. See
// [ExitCode].
const (
	ExitCorruptState = 65 // EX_DATAERR
	ExitOutage       = 75 // EX_TEMPFAIL
	ExitQuarantined  = 77 // EX_NOPERM
	ExitSchema       = 78 // EX_CONFIG
)

// Exit describes how a process exited.
type Exit struct {
	// Code is the exit code, or -1 if Signal terminated the process.
	Code   int
	Signal string
	// Tail is the end of the process's standard error.
	Tail string
	// Uptime is the time for which the process ran.
	Uptime time.Duration
}

// ExitCode maps the result of [agent.Run] to the exit code that a process should return to its
// supervisor.
func ExitCode(err error) int {
	if err == nil {
		return 0
	}
	if agent.IsTransient(err) {
		return ExitOutage
	}
	if _, ok := errors.AsType[*agent.StepError](err); ok {
		return 1
	}
	if _, ok := errors.AsType[*agent.SchemaError](err); ok {
		return ExitSchema
	}
	if _, ok := errors.AsType[*agent.QuarantinedError](err); ok {
		return ExitQuarantined
	}
	if errors.Is(err, hawser.ErrCorrupt) {
		return ExitCorruptState
	}
	return 1
}
