// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package cmdutil

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// untilOutputCloses returns a context that is canceled by a write to a closed stdout or stderr.
// SIGPIPE alone is no evidence of that, because a write to the connection of a dead node raises it too.
func untilOutputCloses(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGPIPE)
	var watching sync.WaitGroup
	watching.Go(func() {
		for range signals {
			if isClosed(unix.Stdout) || isClosed(unix.Stderr) {
				cancel()
			}
		}
	})
	return ctx, func() {
		signal.Stop(signals)
		close(signals)
		watching.Wait()
		cancel()
	}
}

// isClosed reports whether the reader of a pipe or a socket has closed its end.
func isClosed(fd int) bool {
	polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}} //nolint:gosec // a descriptor is small
	for {
		if _, err := unix.Poll(polled, 0); !errors.Is(err, unix.EINTR) {
			return polled[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
		}
	}
}
