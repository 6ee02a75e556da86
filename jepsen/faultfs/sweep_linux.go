// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultfs

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// sourceOf returns the mount source name for the disks of the process pid.
func sourceOf(pid int) string { return "faultfs-" + strconv.Itoa(pid) }

// Sweep unmounts the disks that dead processes left mounted, and returns their mount points. It
// keeps the backing directories.
func Sweep() (swept []string, err error) {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, path := range orphaned(string(mounts), func(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }) {
		if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
			errs = append(errs, fmt.Errorf("unmount %s: %w", path, err))
			continue
		}
		swept = append(swept, path)
	}
	return swept, errors.Join(errs...)
}

// orphaned parses mounts, in mountinfo format, and returns the mount points of dead processes' disks.
func orphaned(mounts string, dead func(pid int) bool) (paths []string) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(mounts) {
		place, kind, _ := strings.Cut(line, " - ")
		at, is := strings.Fields(place), strings.Fields(kind) // at[4] is the mount point; is holds the type and source
		if len(at) < 5 || len(is) < 2 || is[0] != "fuse.faultfs" {
			continue
		}
		pid, err := strconv.Atoi(strings.TrimPrefix(is[1], "faultfs-"))
		if err == nil && is[1] == sourceOf(pid) && dead(pid) {
			paths = append(paths, unescape.Replace(at[4]))
		}
	}
	return paths
}
