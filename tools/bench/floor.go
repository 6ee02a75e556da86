// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// floorSamples is the number of samples for the median of the floor.
const floorSamples = 301

// measureFloor returns the median time of one fsync and two round trips in milliseconds, which is the
// least that a replicated save can take. A child process measures it, so that it gets the same delays as a node.
func (o options) measureFloor(ctx context.Context) (ms float64, err error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	if o.tracer.dir, err = os.MkdirTemp(o.dir, "hawser-bench-"); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.tracer.dir)) }()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	line := append(o.tracer.begin("floor"), self, "floor", filepath.Join(o.tracer.dir, "log"))
	out, err := exec.CommandContext(ctx, line[0], line[1:]...).CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("measure one fsync and two round trips: %w\n%s", err, out)
	}
	return parseFloor(string(out))
}

// parseFloor parses the output of printFloor. It rejects a time that shows that a delay is missing.
func parseFloor(out string) (ms float64, err error) {
	const least = fsyncDelay + 4*hopDelay
	if ms, err = strconv.ParseFloat(strings.TrimSpace(out), 64); err == nil && ms < least.Seconds()*1000 {
		err = fmt.Errorf("one fsync and two round trips took %.2f ms instead of at least %v; check that strace can inject delays", ms, least)
	}
	return ms, err
}

// printFloor is the child process of measureFloor. Its argument names the file to sync. The process
// exits afterwards, which closes its file and its sockets.
func printFloor(args []string) error {
	file, err := os.Create(args[0])
	if err != nil {
		return err
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return err
	}
	near, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		return err
	}
	far, err := listener.Accept()
	if err != nil {
		return err
	}
	state := make([]byte, stateSize)
	hop := func(from, to net.Conn) error {
		if _, err := from.Write(state); err != nil {
			return err
		}
		_, err := io.ReadFull(to, state)
		return err
	}
	times := make([]time.Duration, floorSamples)
	for i := range times {
		begin := time.Now()
		_, err := file.WriteAt(state, 0)
		if err := errors.Join(err, syscall.Fdatasync(int(file.Fd())), hop(near, far), hop(far, near), hop(near, far), hop(far, near)); err != nil {
			return err
		}
		times[i] = time.Since(begin)
	}
	slices.Sort(times)
	_, err = fmt.Printf("%.2f\n", times[len(times)/2].Seconds()*1000)
	return err
}
