// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"errors"
	"syscall"
	"testing"
)

// Claim: a pause succeeds although another fault kills the node before or during it.
func TestCluster_PauseOverlapsKill(t *testing.T) {
	for range 10 {
		r := startScript(t, "exec sleep 60")
		killed := make(chan error)
		go func() { killed <- r.Kill(0) }()
		if err := errors.Join(r.Pause(0), <-killed, r.Pause(0), r.Resume(0), r.Resume(0)); err != nil {
			t.Fatal(err)
		}
		if Freeze(r.Process(0)) == nil {
			t.Fatal("Freeze reports that a dead process has stopped")
		}
	}
}

// Claim: a pause does not hide an exit that no fault explains.
func TestCluster_PauseKeepsAnExit(t *testing.T) {
	r := startScript(t, "exit 2")
	<-r.Process(0).Done()
	if err := errors.Join(r.Pause(0), r.Resume(0)); err != nil {
		t.Fatal(err)
	}
	if _, ok := errors.AsType[*ExitError](r.Revive()); !ok {
		t.Error("Revive does not report the exit")
	}
}

// Claim: a pause succeeds although another fault sends SIGCONT, as a clock fault does.
func TestCluster_PauseOverlapsContinue(t *testing.T) {
	r := startScript(t, "exec sleep 600")
	for range 50 {
		continued := make(chan error)
		go func() { continued <- r.Process(0).Signal(syscall.SIGCONT) }()
		if err := errors.Join(r.Pause(0), <-continued, r.Resume(0)); err != nil {
			t.Error(err)
			break
		}
	}
	if err := r.Kill(0); err != nil {
		t.Error(err)
	}
}
