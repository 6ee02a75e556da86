// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package halt

import (
	"errors"
	"io/fs"
	"syscall"
)

// FromSystem reports whether err is an operating system error, such as a full disk, a permission
// error or a failed read. Such an error does not imply damaged data, so it is never a reason to
// abandon a directory. A missing file is excluded, because it does mean data loss.
func FromSystem(err error) bool {
	_, ok := errors.AsType[syscall.Errno](err)
	return ok && !errors.Is(err, fs.ErrNotExist)
}

// unusable reports whether err is a permission error or a read-only file system.
func unusable(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// Full reports whether err means that the disk or quota is full.
func Full(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// Opening classifies an error from opening a node's files. It returns Directory for a permission or
// read-only error, reason for other operating system errors, and Damaged otherwise.
func Opening(err error, reason Reason) Reason {
	switch {
	case unusable(err):
		return Directory
	case FromSystem(err):
		return reason
	}
	return Damaged
}

// advice returns operator advice for an operating system error, or "".
func advice(err error) string {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "give the directory and every file in it to the user that runs the node, then start the node again"
	case Full(err):
		return "free space on the disk or raise its quota, then start the node again"
	case errors.Is(err, syscall.EROFS):
		return "the file system is read-only: look for the cause in the kernel's log, mount it writable, then start the node again"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return "raise the limit of open files, then start the node again"
	case errors.Is(err, syscall.EIO):
		return "check the disk and the kernel's log, then start the node again; replace the node if the disk fails for good"
	}
	return ""
}
