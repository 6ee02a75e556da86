// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package subprocess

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

// start starts a command that the kernel kills when this process dies for any reason. The channel
// receives the result of Wait.
func start(child *exec.Cmd) (<-chan error, error) {
	child.SysProcAttr = groupAttr()
	child.SysProcAttr.Pdeathsig = syscall.SIGKILL
	started, ended := make(chan error), make(chan error, 1)
	go func() {
		// Pdeathsig fires when the thread that started the command exits, so keep that thread.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := child.Start()
		started <- err
		if err != nil {
			return
		}
		stop := func() {}
		if os.Getpid() == 1 {
			stop = reapOrphans(child.Process.Pid)
		}
		err = child.Wait()
		stop() // stop reaping now, so that the next command is not mistaken for an orphan
		ended <- err
	}()
	return ended, <-started
}

// reapInterval is the minimum time between two scans for orphans.
const reapInterval = 100 * time.Millisecond

// reapOrphans reaps the processes that a running command leaves behind, until stop is called. If
// hawser is process 1 of a container, these processes become its children, and their zombies would
// otherwise fill the process table.
func reapOrphans(command int) (stop func()) {
	signals, stopped := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(signals, syscall.SIGCHLD)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			for p := range procfs.Processes() {
				if p.Parent == os.Getpid() && !p.Runs() && p.ID != command { // the command itself is reaped by child.Wait in start
					_, _ = syscall.Wait4(p.ID, nil, syscall.WNOHANG, nil)
				}
			}
			select {
			case <-stopped:
				return
			case <-time.After(reapInterval):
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
