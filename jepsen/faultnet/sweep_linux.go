// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultnet

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"syscall"
)

// namespaceDir is the directory of named network namespaces.
const namespaceDir = "/var/run/netns"

// namespacePattern matches the name of a LAN's namespace, and captures the ID of its process.
var namespacePattern = regexp.MustCompile(`^hj([0-9]+)n[0-9]+$`)

// Sweep removes the network namespaces that dead processes left behind, and returns their names.
func Sweep() (swept []string, err error) {
	entries, err := os.ReadDir(namespaceDir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	errs := []error{err}
	for _, name := range orphaned(names, func(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }) {
		if err := new(LAN).ip("netns del "+name, ""); err != nil {
			errs = append(errs, err)
			continue
		}
		swept = append(swept, name)
	}
	return swept, errors.Join(errs...)
}

// orphaned returns the namespaces among names that dead processes have left.
func orphaned(names []string, dead func(pid int) bool) (list []string) {
	for _, name := range names {
		found := namespacePattern.FindStringSubmatch(name)
		if found == nil {
			continue
		}
		if pid, err := strconv.Atoi(found[1]); err == nil && dead(pid) {
			list = append(list, name)
		}
	}
	return list
}
