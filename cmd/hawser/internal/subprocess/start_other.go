// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package subprocess

import "os/exec"

// start starts a command. The channel receives the result of Wait. On these systems the command
// survives if this process is killed, but the cluster rejects its saves because their fence is
// stale.
func start(child *exec.Cmd) (<-chan error, error) {
	child.SysProcAttr = groupAttr()
	ended := make(chan error, 1)
	if err := child.Start(); err != nil {
		return nil, err
	}
	go func() { ended <- child.Wait() }()
	return ended, nil
}
