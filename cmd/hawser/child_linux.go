// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// start starts a command that is killed when this process dies, however that
// happens. It tells when the command has ended.
func start(child *exec.Cmd) (<-chan error, error) {
	child.SysProcAttr = grouped()
	child.SysProcAttr.Pdeathsig = syscall.SIGKILL
	started, ended := make(chan error), make(chan error, 1)
	go func() {
		// The kernel counts the thread that starts the command as its parent.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := child.Start()
		started <- err
		if err != nil {
			return
		}
		stop := func() {}
		if os.Getpid() == 1 {
			stop = adopt(child.Process.Pid)
		}
		err = child.Wait()
		stop() // before another command is started, which is no orphan
		ended <- err
	}()
	return ended, <-started
}

// adoptAtMost is how often process 1 looks for orphans.
const adoptAtMost = 100 * time.Millisecond

// adopt waits for the processes that a command leaves behind while it runs. In a container
// they become children of process 1, and would stay in the list of processes until that is
// full. The returned function ends it.
func adopt(command int) (stop func()) {
	signals, stopped := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(signals, syscall.SIGCHLD)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			for p := range procfs.Processes() {
				if p.Parent == os.Getpid() && !p.Runs() && p.ID != command { // for which start waits
					_, _ = syscall.Wait4(p.ID, nil, syscall.WNOHANG, nil)
				}
			}
			select {
			case <-stopped:
				return
			case <-time.After(adoptAtMost):
			}
			select {
			case <-stopped:
				return
			case <-signals:
			}
		}
	})
	return func() {
		signal.Stop(signals)
		close(stopped)
		running.Wait()
	}
}
