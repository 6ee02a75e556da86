// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a file counts as public only if chmod succeeds without an effect.
func TestStaysPublic(t *testing.T) {
	dir := t.TempDir()
	cmdtest.NoError(t, os.Chmod(dir, 0o777))
	ignore := func(string, fs.FileMode) error { return nil }
	if !staysPublic(dir, 0o006, ignore) {
		t.Error("with an ignored chmod, got false, want true")
	}
	if staysPublic(dir, 0o006, os.Chmod) {
		t.Error("with a working chmod, got true, want false")
	}
}

// Claim: an address that another user's node has written is an error, and no reason to wait.
func TestReadAddress_OfAnotherUser(t *testing.T) {
	dir := t.TempDir()
	cmdtest.NoError(t, os.WriteFile(filepath.Join(dir, addressFile), []byte("{}"), 0))
	failed := make(chan error)
	go func() {
		runtime.LockOSThread()      // the thread ends with this goroutine
		_ = syscall.Setfsuid(65534) // only root needs this, and only root can do it
		_, _, err := readAddress(dir)
		failed <- err
	}()
	if err := <-failed; !errors.Is(err, fs.ErrPermission) {
		t.Errorf("got %v, want a permission error", err)
	}
}
