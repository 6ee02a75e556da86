// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// failStop is a replica's fail-stop. The first failure of a store closes it for
// good: from then on no store writes or reads, the transport neither sends
// nor takes anything, and the node has been told to halt.
//
// raft itself would go on after a failed append, be elected again and again
// (raft#614, #612) or stand still with a hung disk while its heartbeats keep
// others from taking over (raft#503). And after a failed fsync the kernel
// counts the pages as clean, so a repeated fsync that succeeds proves nothing.
//
// Where raft does not go on, it panics: when its term cannot be stored, when a
// committed entry cannot be read. To let the node stop in order, such a call that
// fails while raft runs does not return: it waits until the replica closes and
// then ends raft's goroutine.
type failStop struct {
	files disk.FS
	dir   string
	// disk is told of every write that returned. Reads do not count: what the kernel holds in
	// memory is read from a disk that hangs too.
	disk        *disk.Progress
	hangTimeout time.Duration
	logger      *slog.Logger
	halt        halt.Func
	stopped     chan struct{} // closed by the first failure

	// running: raft runs, so its failed calls park. parked is closed by unpark.
	running atomic.Bool
	parked  chan struct{}
	once    sync.Once

	mu  sync.Mutex
	err error // guarded by mu; set before stopped is closed
}

func newFailStop(files disk.FS, dir string, hang time.Duration, logger *slog.Logger, h halt.Func) *failStop {
	return &failStop{files: files, dir: dir, disk: &disk.Progress{}, hangTimeout: hang, logger: logger, halt: h, stopped: make(chan struct{}), parked: make(chan struct{})}
}

// Err returns the failure, nil while there is none.
func (l *failStop) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// fail closes the latch and returns the error that closed it, which is err
// only the first time. A damaged directory is quarantined.
func (l *failStop) fail(err error) error {
	l.mu.Lock()
	if l.err != nil {
		defer l.mu.Unlock()
		return l.err
	}
	l.err = err
	close(l.stopped)
	l.mu.Unlock()
	if he, ok := errors.AsType[*halt.Error](err); ok && he.Reason == halt.Damaged {
		if qerr := Quarantine(l.files, l.dir, err); qerr != nil {
			l.logger.Error("could not write the quarantine file", "err", qerr)
		}
	}
	l.halt(err)
	return err
}

// watchForHang closes the latch if the returned func is not called while nothing else returned from
// the disk for the hang limit either: a disk that works may take longer than that for one
// operation. The operation that hangs is not interrupted: nothing can do that.
func (l *failStop) watchForHang(reason halt.Reason, where, what string) (done func()) {
	var returned atomic.Bool
	began := time.Now()
	t := time.AfterFunc(l.hangTimeout, func() {
		if time.Since(began) > l.hangTimeout+pauseThreshold {
			began = time.Now()
		}
		if !l.disk.Hangs(began, l.hangTimeout, returned.Load) {
			return
		}
		// The file system hangs, so nothing is written on this path.
		_ = l.fail(&halt.Error{
			Reason: halt.Hung, Where: where, Hint: "check the disk",
			Err: fmt.Errorf("%s (%v) did not return within %v, and nothing else did", what, reason, l.hangTimeout),
		})
	})
	return func() {
		returned.Store(true)
		t.Stop()
	}
}

// pauseThreshold is how late a timer is only when the process did not run.
const pauseThreshold = time.Second

// do runs one operation of the store at where under the latch: not at all
// after a failure, watched, and with any error or panic closing the latch.
// raft.ErrLogNotFound is an answer, not a failure, and is returned as it is.
func (l *failStop) do(reason halt.Reason, where, what string, op func() error) error {
	if err := l.Err(); err != nil {
		return err
	}
	defer l.watchForHang(reason, where, what)()
	err := catchPanic(where, what, op)
	if err == nil || err == raft.ErrLogNotFound { //nolint:errorlint // raft compares with ==, so must we
		return err
	}
	return l.fail(halt.Wrap(reason, where, fmt.Errorf("%s: %w", what, err)))
}

// catchPanic runs op and turns a panic, or a fault on a mapped file that became
// shorter, into an error of reason Damaged: bbolt and raft-wal answer damaged
// files with both.
func catchPanic(where, what string, op func() error) (err error) {
	old := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(old)
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s: %w", what, panicError(where, p))
		}
	}()
	return op()
}

// panicError returns the error for a panic on the file at where. The kernel answers an access
// to a mapped page in the same way when the file is too short and when the page cannot be
// read, so the file is read again to tell the two apart.
func panicError(where string, p any) error {
	err, ok := p.(error)
	if !ok {
		return damaged(where, "%v", p)
	}
	if _, fault := p.(interface{ Addr() uintptr }); fault {
		if rerr := checkReadable(where); halt.FromSystem(rerr) {
			return rerr
		}
	}
	return damaged(where, "%w", err)
}

// checkReadable reads the mapped file at path, if it is one, and returns the error.
func checkReadable(path string) error {
	info, err := disk.OS.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	f, err := disk.Open(disk.OS, path)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, f)
	return errors.Join(err, f.Close())
}

// park returns err, unless raft runs: then it does not return after an error.
func (l *failStop) park(err error) error {
	if err == nil || !l.running.Load() {
		return err
	}
	<-l.parked
	runtime.Goexit()
	return nil
}

// unpark ends the goroutines that are parked.
func (l *failStop) unpark() { l.once.Do(func() { close(l.parked) }) }
