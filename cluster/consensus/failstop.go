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

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// failStop permanently stops a replica at the first failure of a store. After that, the stores
// neither read nor write, the transport neither sends nor receives, and the node is asked to halt.
//
// Raft itself would continue after a failed append and be re-elected repeatedly (raft#614, #612).
// With a hung disk it would stall while its heartbeats keep other nodes from taking over
// (raft#503). Also, the kernel marks pages clean after a failed fsync, so a successful retry proves
// nothing.
//
// Raft panics if it cannot store its term or read a committed entry. To let the node shut down
// cleanly, such a call does not return if it fails while raft is running. It blocks until the
// replica closes, and then exits raft's goroutine.
type failStop struct {
	files disk.FS
	dir   string
	// disk is notified of every completed write. Reads do not count, because the page cache serves
	// them even when the disk hangs.
	disk        *disk.Progress
	hangTimeout time.Duration
	logger      *slog.Logger
	halt        halt.Func
	stopped     chan struct{} // closed by the first failure

	// pending counts the store operations in progress.
	pending atomic.Int32
	// executed counts the entries that the state machine has executed. It may be nil.
	executed func() uint64

	// running is set while raft runs. If a store call from raft fails during that time, the call
	// blocks until the channel parked is closed.
	running atomic.Bool
	parked  chan struct{}
	once    sync.Once

	mu  sync.Mutex
	err error // guarded by mu; set before stopped is closed
}

// watchedMachine is a state machine that reports its progress.
type watchedMachine interface {
	Disk() *disk.Progress
	Executed() uint64
}

var _ watchedMachine = (*fsm.Machine)(nil)

func newFailStop(files disk.FS, dir string, hang time.Duration, logger *slog.Logger, h halt.Func) *failStop {
	return &failStop{files: files, dir: dir, disk: &disk.Progress{}, hangTimeout: hang, logger: logger, halt: h, stopped: make(chan struct{}), parked: make(chan struct{})}
}

// Err returns the first failure, or nil if there has been none.
func (l *failStop) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// fail stops the replica and returns the replica's first failure. Later calls return that first
// failure instead of their own err. fail quarantines the directory if err reports corruption.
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

// watchForHang starts a watchdog for one disk operation. The caller calls done when the operation
// returns. The watchdog stops the replica if the operation exceeds the hang timeout and no other
// disk write has completed in that time. The second condition is needed because a single operation
// can be that slow on a working disk. The operation itself cannot be interrupted.
// The timeout starts again if [failStop.workDone] has grown during it.
func (l *failStop) watchForHang(reason halt.Reason, where, what string) (done func()) {
	var returned atomic.Bool
	began := time.Now()
	work := l.workDone(reason)
	t := time.AfterFunc(l.hangTimeout, func() {
		if time.Since(began) > l.hangTimeout+pauseThreshold {
			began = time.Now()
		}
		for {
			if !l.disk.Hangs(began, l.hangTimeout, returned.Load) {
				return
			}
			if l.workDone(reason) == work {
				break
			}
			began = time.Now()
			work = l.workDone(reason)
		}
		// The file system is hung, so this path must not write to it.
		_ = l.fail(&halt.Error{
			Reason: halt.Hung, Where: where, Hint: "check the disk",
			Err: fmt.Errorf("%s (%v) did not return within %v, and no other write completed", what, reason, l.hangTimeout),
		})
	})
	return func() {
		returned.Store(true)
		t.Stop()
	}
}

// workDone returns a number that grows while an operation advances without the disk. On a node that is
// short of CPU, one batch of entries can take longer than the hang timeout, and write nothing.
func (l *failStop) workDone(reason halt.Reason) uint64 {
	if reason != halt.Engine || l.executed == nil {
		return 0
	}
	return l.executed()
}

// pauseThreshold is the timer delay above which the process is assumed to have been paused.
const pauseThreshold = time.Second

// do runs op, an operation on the store at where, unless the replica has already failed. An error,
// panic or hang in op stops the replica. raft.ErrLogNotFound is not a failure, and is returned
// unchanged.
func (l *failStop) do(reason halt.Reason, where, what string, op func() error) error {
	if err := l.Err(); err != nil {
		return err
	}
	l.pending.Add(1)
	defer l.pending.Add(-1)
	defer l.watchForHang(reason, where, what)()
	err := catchPanic(where, what, op)
	if err == nil || err == raft.ErrLogNotFound { //nolint:errorlint // raft compares this error with ==, so do the same here
		return err
	}
	return l.fail(halt.Wrap(reason, where, fmt.Errorf("%s: %w", what, err)))
}

// isWatching reports whether a store operation is in progress. Either the operation returns, or the
// watchdog stops the replica.
func (l *failStop) isWatching() bool { return l.pending.Load() > 0 && l.Err() == nil }

// catchPanic runs op and converts a panic, or a fault on a truncated memory-mapped file, into a
// halt.Damaged error. bbolt and raft-wal react to corrupt files in both ways.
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

// panicError returns the error for panic value p on the file at where. The kernel raises the same
// fault for a truncated file and for an unreadable page, so panicError rereads the file to
// distinguish them.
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

// checkReadable reads the whole file at path, if it is a regular file, and returns any error.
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

// park keeps raft from seeing a storage error. It returns err if err is nil or raft is not running.
// Otherwise it blocks until unpark is called, and then exits the calling goroutine.
func (l *failStop) park(err error) error {
	if err == nil || !l.running.Load() {
		return err
	}
	<-l.parked
	runtime.Goexit()
	return nil
}

// unpark ends the raft goroutines that the method park has blocked after a store failure.
func (l *failStop) unpark() { l.once.Do(func() { close(l.parked) }) }
