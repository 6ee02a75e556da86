// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"os"
	"runtime/debug"
	"sync"
)

// maxLogBytes is the size at which the log is rotated.
const maxLogBytes = 1 << 20

// rotatingLog writes the node's log to a file in the folder, and keeps one previous log file. The
// file also receives the stack traces of a crash. It is safe for concurrent use.
type rotatingLog struct {
	dir *os.Root

	mu   sync.Mutex // guards the fields below
	file *os.File   // nil until the first write, and after a failed rotation
	size int64
}

// Write implements io.Writer.
func (l *rotatingLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.openLocked()
	if err == nil && l.size >= maxLogBytes {
		l.closeLocked() // Windows cannot rename an open file
		if l.dir.Rename(logFile, logFile+".1") != nil {
			_ = l.dir.Remove(logFile)
		}
		err = l.openLocked()
	}
	if err != nil {
		return 0, err
	}
	n, err := l.file.Write(line)
	l.size += int64(n)
	return n, err
}

// openLocked opens the log file, unless it is open.
func (l *rotatingLog) openLocked() error {
	if l.file != nil {
		return nil
	}
	file, err := l.dir.OpenFile(logFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	l.file, l.size = file, 0
	if info, err := file.Stat(); err == nil {
		l.size = info.Size()
	}
	_ = debug.SetCrashOutput(file, debug.CrashOptions{})
	return nil
}

func (l *rotatingLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeLocked()
}

func (l *rotatingLog) closeLocked() {
	if l.file != nil {
		_ = debug.SetCrashOutput(nil, debug.CrashOptions{})
		_ = l.file.Close()
		l.file = nil
	}
}
