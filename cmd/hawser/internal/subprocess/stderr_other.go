// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package subprocess

import (
	"io"
	"os"
)

// errorPipe returns the pipe that carries a command's stderr.
func errorPipe(io.Writer) (from, to *os.File, err error) { return os.Pipe() }
