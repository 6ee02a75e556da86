// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package subprocess

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// stderrDrainTimeout limits how long stderr is read after the command exits. Without a limit, a
// daemon that the command started could keep the pipe open indefinitely. handOffTimeout is the
// additional time that handOffPipe may take.
const stderrDrainTimeout, handOffTimeout = time.Second, 3 * time.Second

// handOffPipe passes a pipe to a reader that outlives this process and exits when the last writer closes
// the pipe. Without a reader, SIGPIPE would kill a daemon that the command started.
func handOffPipe(env *cmdutil.Env, from *os.File) {
	cat := exec.Command("cat")
	cat.Stdin, cat.Stdout = from, env.Stderr
	if cat.Start() == nil {
		go func() { _ = cat.Wait() }()
	}
}

// RunWithWitness is like [Run], but also copies the command's stderr to w and reports its process ID to
// w.
func RunWithWitness(ctx context.Context, env *cmdutil.Env, child *exec.Cmd, h cmdutil.Hold, limit Timeouts, w *recovery.Witness) error {
	from, to, err := errorPipe(env.Stderr)
	if err != nil {
		return err
	}
	child.Stderr = to
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		if _, err := io.Copy(io.MultiWriter(w, env.Stderr), from); errors.Is(err, os.ErrDeadlineExceeded) {
			handOffPipe(env, from)
		}
		_ = from.Close()
	}()
	defer func() {
		_ = to.Close()
		_ = from.SetReadDeadline(time.Now().Add(stderrDrainTimeout)) // if this fails, the copy simply has no deadline
		select {
		case <-copied:
		case <-time.After(stderrDrainTimeout + handOffTimeout):
		}
	}()
	ended, err := start(child)
	if err != nil {
		return err
	}
	w.Started(child.Process.Pid)
	return wait(ctx, env, child, ended, h, limit)
}
