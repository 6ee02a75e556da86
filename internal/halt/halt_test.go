// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package halt_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/hawserdb/hawser/internal/halt"
)

// Claim: an operating system error is not damage, and gets standard advice unless a hint is set. A
// missing or modified file is damage.
func TestOpening(t *testing.T) {
	_, missing := os.Open("/none/such")
	for _, tt := range []struct {
		err    error
		want   halt.Reason
		advice string
	}{
		{syscall.ENOSPC, halt.Log, "free disk space"},
		{syscall.EDQUOT, halt.Log, "free disk space"},
		{&fs.PathError{Op: "open", Path: "f", Err: syscall.EACCES}, halt.Directory, "the owner of the directory"},
		{syscall.EROFS, halt.Directory, "read-only"},
		{syscall.EMFILE, halt.Log, "open files"},
		{syscall.ENODEV, halt.Log, "mmap"},
		{syscall.EIO, halt.Log, "check the disk"},
		{missing, halt.Damaged, ""},
		{errors.New("checksum"), halt.Damaged, ""},
	} {
		err := fmt.Errorf("open it: %w", tt.err)
		if got := halt.Opening(err, halt.Log); got != tt.want {
			t.Errorf("%v: %v, want %v", tt.err, got, tt.want)
		}
		text := (&halt.Error{Reason: tt.want, Err: err}).Error()
		if !strings.Contains(text, tt.advice) || tt.advice == "" && strings.Contains(text, ";") {
			t.Errorf("%v: %q", tt.err, text)
		}
		if text := (&halt.Error{Reason: tt.want, Err: err, Hint: "own"}).Error(); !strings.HasSuffix(text, "; own") {
			t.Errorf("%v: %q", tt.err, text)
		}
	}
}
