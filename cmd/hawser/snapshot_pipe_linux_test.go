// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: an interrupt ends a command whose named pipe has no writer.
func TestSnapshot_InterruptedPipeWithoutWriter(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	cmdtest.NoError(t, syscall.Mkfifo(pipe, 0o600))
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	code := run(ctx, []string{"hawser", "snapshot", "verify", pipe}, strings.NewReader(""), io.Discard, io.Discard, cmdtest.NoEnv)
	if code == cmdutil.ExitOK {
		t.Error("the interrupted command succeeded")
	}
	cmdtest.NoError(t, sure(os.OpenFile(pipe, os.O_RDWR, 0)).Close()) // ends the command's blocked open
}
