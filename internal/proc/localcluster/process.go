// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package localcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"

	"github.com/hawserdb/hawser/internal/proc/procgroup"
)

// Command describes a child process.
type Command struct {
	// Path is the executable.
	Path string
	// Args are the child's arguments, without the program name.
	Args []string
	// Env is the child's environment. If it is nil, the child inherits the environment of this
	// process.
	Env []string
	// Log is the file to which the child's output is appended.
	Log string
	// Output, if not nil, receives the child's standard output instead of Log. All output has been
	// written to it by the time Done is closed.
	Output io.Writer
}

// Process is a running or exited child. It is safe for concurrent use.
type Process struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{} // closed after the child was reaped
	err  error         // the result of Wait, set before done is closed

	closeStdin func() error
	// stopped and killed record calls of Stop and Kill.
	stopped, killed atomic.Bool
}

// Start starts a child. The caller ends it with Stop or Kill.
func Start(c Command) (*Process, error) {
	log, err := os.OpenFile(c.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("log of a child process: %w", err)
	}
	defer func() { _ = log.Close() }() // the child holds its own descriptor
	cmd := exec.Command(c.Path, c.Args...)
	cmd.Env = c.Env
	cmd.Stdout, cmd.Stderr = log, log
	if c.Output != nil {
		cmd.Stdout = c.Output
	}
	cmd.SysProcAttr = procgroup.DetachedAttr()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("stdin of a child process: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start a child process: %w", err)
	}
	p := &Process{cmd: cmd, log: c.Log, done: make(chan struct{}), closeStdin: sync.OnceValue(stdin.Close)}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

// PID returns the child's process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed when the child has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the child is still running. It returns false for a nil Process.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Err returns an *exec.ExitError if the child has failed. It returns nil if the child is running or
// has exited with code 0.
func (p *Process) Err() error {
	if p.Running() {
		return nil
	}
	return p.err
}

// ExitCode returns the child's exit code. It returns -1 if the child is running or was killed by a
// signal.
func (p *Process) ExitCode() int {
	if p.Running() {
		return -1
	}
	return p.cmd.ProcessState.ExitCode()
}

// AskedToStop reports whether [Process.Stop] was called, even if the child had already exited.
func (p *Process) AskedToStop() bool { return p.stopped.Load() }

// AskedToEnd reports whether [Process.Stop] or [Process.Kill] was called.
func (p *Process) AskedToEnd() bool { return p.stopped.Load() || p.killed.Load() }

// Signal sends a signal to the child. It is not an error if the child has exited.
func (p *Process) Signal(sig os.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal process %d: %w", p.PID(), err)
	}
	return nil
}

// Stop closes the child's stdin, which makes a node shut down gracefully, and waits for it to exit.
// If ctx is done first, it kills the child and returns ctx's error.
func (p *Process) Stop(ctx context.Context) error {
	p.stopped.Store(true)
	// Ignore the error, which can only mean that the child has already exited.
	_ = p.closeStdin()
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		return errors.Join(fmt.Errorf("stop process %d: %w", p.PID(), ctx.Err()), p.Kill())
	}
}

// Kill kills the child immediately and waits for it to exit.
func (p *Process) Kill() error {
	p.killed.Store(true)
	err := p.cmd.Process.Kill()
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill process %d: %w", p.PID(), err)
	}
	<-p.done
	_ = p.closeStdin()
	return nil
}

// Tail returns up to maxBytes from the end of the child's log, starting at a line boundary.
func (p *Process) Tail(maxBytes int64) string {
	f, err := os.Open(p.log)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	start := max(0, info.Size()-maxBytes)
	text, err := io.ReadAll(io.NewSectionReader(f, start, maxBytes))
	if err != nil {
		return ""
	}
	if _, rest, found := bytes.Cut(text, []byte("\n")); found && start > 0 {
		text = rest
	}
	return string(text)
}
