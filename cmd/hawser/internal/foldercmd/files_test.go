// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/halt"
)

// Claim: errors such as a full disk or a read-only file system are explained in one sentence that
// names the folder and the cause, with no advice about clusters. Method: the test constructs the
// errors, because provoking them needs privileges.
func TestExplain_NamesTheCause(t *testing.T) {
	fileError := func(errno syscall.Errno) error {
		return &halt.Error{Reason: halt.Log, Err: &fs.PathError{Op: "write", Path: "wal", Err: errno}}
	}
	for want, err := range map[string]error{
		"storage_full: the disk of the folder /f is full":      fileError(syscall.ENOSPC),
		"invalid: the folder /f is on a read-only file system": fileError(syscall.EROFS),
		"invalid: the folder /f is read-only or belongs to":    fileError(syscall.EACCES),
		"invalid: the folder /f was written by a newer":        &halt.Error{Reason: halt.Level, Err: errors.New("level 9")},
		"invalid: the data in the folder /f is damaged":        &halt.Error{Reason: halt.Damaged, Err: errors.New("bad checksum"), Hint: "the node joins again"},
	} {
		p := folder.ProblemOf(explain("/f", err))
		if got := p.Code + ": " + p.Detail; !strings.HasPrefix(got, want) || strings.Contains(got, "node") || p.Retry != "never" {
			t.Errorf("got %+v, want %q", p, want)
		}
	}
}
