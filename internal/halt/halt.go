// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package halt defines the fatal errors for which a node stops itself.
//
// A replica that continued after a failed fsync, a damaged file or an unknown command would
// silently diverge from the others. A component that detects such a fault passes an [Error] to the
// node, which stops serving immediately. The command line uses the reason as the exit code, so that
// supervisors and operators can distinguish the cases.
package halt

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
)

// Reason classifies a fatal error. Its value is the process's exit code, so only append new ones.
type Reason int

// These are the reasons for which a node stops itself.
const (
	// Directory means that the data directory is in use, not writable, or belongs to another node
	// or cluster. Nothing was changed.
	Directory Reason = 10 + iota
	// Log means that the Raft log could not be written or read.
	Log
	// Stable means that Raft's stable store, which holds the current term and vote, could not be
	// written or read.
	Stable
	// Engine means that the storage engine failed.
	Engine
	// Hung means that a write or fsync did not return in time.
	Hung
	// Damaged means that stored data fails its checksum or files are missing. The node never votes
	// again with this directory.
	Damaged
	// Level means that the cluster uses features that this binary does not support.
	Level
	// Removed means that the node is no longer a member of the cluster.
	Removed
	// Entry means that a committed log entry is intact but invalid. This is a bug in the node that
	// wrote it, and affects every replica.
	Entry
	// Diverged means that the state differs from that of a majority of voters. The node never votes
	// again with this directory.
	Diverged
	// RolledBack means that the data directory is an old copy: it lacks entries that other members
	// know the node acknowledged. The node never votes again with this directory.
	RolledBack
	// Contradicted means that the cluster's log conflicts with entries that this node knows to be
	// committed. The directory contains data that the cluster has lost, and must be kept.
	Contradicted
	// Superseded means that the cluster was recovered without this directory and replaced by a new
	// cluster. The node never votes again with this directory.
	Superseded
)

var names = map[Reason]string{
	Directory: "data directory unusable", Log: "log failed", Stable: "term and vote failed", Engine: "engine failed",
	Hung: "storage hangs", Damaged: "data damaged", Level: "binary too old", Removed: "removed from the cluster", Entry: "log entry makes no sense", Diverged: "state differs from the other replicas",
	RolledBack: "data directory is an old copy", Contradicted: "the cluster has lost what this node has",
	Superseded: "the cluster was recovered without this node",
}

// String returns a short description of the reason.
func (r Reason) String() string {
	if s, ok := names[r]; ok {
		return s
	}
	return fmt.Sprintf("reason %d", int(r))
}

// ExitCode returns the process's exit code for r.
func (r Reason) ExitCode() int { return int(r) }

// Error is a fatal error. It holds the reason for stopping the node and the underlying cause.
type Error struct {
	Reason Reason
	// Where names the affected file or component.
	Where string
	// Hint is advice for the operator. If it is empty, Error adds standard advice for operating
	// system errors.
	Hint string
	Err  error
}

// Wrap returns an *Error around err, or err itself if it already holds one.
// It returns nil for a nil err.
func Wrap(reason Reason, where string, err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*Error](err); ok {
		return err
	}
	return &Error{Reason: reason, Where: where, Err: err}
}

// Error implements error.
func (e *Error) Error() string {
	s := e.Reason.String()
	if e.Where != "" {
		s += ": " + e.Where
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	hint := e.Hint
	if hint == "" {
		hint = advice(e.Err)
	}
	if hint != "" {
		s += "; " + hint
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Func receives a fatal error. It must not block, and may be called repeatedly from any goroutine.
// Only the first call takes effect.
type Func func(error)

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
		return "make the user that runs the node the owner of the directory and all its files, then restart the node"
	case Full(err):
		return "free disk space or raise the disk quota, then restart the node"
	case errors.Is(err, syscall.EROFS):
		return "the file system is read-only: check the kernel log for the cause, remount it read-write, then restart the node"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return "raise the limit on open files, then restart the node"
	case errors.Is(err, syscall.ENODEV):
		return "the file system may not support mmap, which the node needs: use a directory on a local disk"
	case errors.Is(err, syscall.EIO):
		return "check the disk and the kernel log, then restart the node; replace the node if the disk has failed permanently"
	}
	return ""
}
