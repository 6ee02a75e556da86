// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/hawserdb/hawser/internal/halt"
)

// hungAfter is how long a write or fsync may take, with no other operation completing, before the
// disk is considered hung.
const hungAfter = 10 * time.Second

// errClosed is returned by calls on a closed engine.
var errClosed = errors.New("the engine is closed")

func errClosedHalt(dir string) error {
	return &halt.Error{Reason: halt.Engine, Where: dir, Err: errClosed}
}

// fail records the first failure, calls onFatal for it, and returns it. Pebble's locks may be held,
// so fail must not call into Pebble.
func (d *DB) fail(err error) error {
	if d.setFailure(err) {
		if f := d.onFatal.Load(); f != nil {
			(*f)(err)
		}
	}
	return d.failure
}

// setOnFatal sets the failure callback. It calls f immediately if the engine has already failed.
func (d *DB) setOnFatal(f halt.Func) {
	if f == nil {
		return
	}
	d.onFatal.Store(&f)
	if err := d.check(); err != nil {
		f(err)
	}
}

// setFailure makes every later call return err, unless a failure is already recorded. It reports
// whether err was the first failure.
func (d *DB) setFailure(err error) (first bool) {
	d.failOnce.Do(func() {
		d.failure, first = err, true
		close(d.failed)
	})
	return first
}

// check returns the recorded failure, or nil.
func (d *DB) check() error {
	select {
	case <-d.failed:
		return d.failure
	default:
		return nil
	}
}

// do runs op, which may write. If the engine fails in the meantime, do returns early, and op may
// stay blocked forever. An error or panic in op fails the engine.
func (d *DB) do(what string, op func() error) error {
	if err := d.check(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- guard(op) }()
	select {
	case err := <-done:
		if err != nil {
			return d.fail(d.classify(what, err))
		}
		return nil
	case <-d.failed:
		return d.failure
	}
}

// read handles the result of a read. Any error fails the engine, because a failed read may have
// made a replica decide on incomplete data.
func (d *DB) read(what string, err error) error {
	if err == nil {
		return nil
	}
	return d.fail(d.classify(what, err))
}

// panicError wraps a panic in Pebble, which damaged files can cause.
type panicError struct{ value any }

func (e *panicError) Error() string { return fmt.Sprintf("panic: %v", e.value) }

// Unwrap returns the panic value if it is an error.
func (e *panicError) Unwrap() error {
	err, _ := e.value.(error)
	return err
}

func guard(op func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &panicError{value: v}
		}
	}()
	return op()
}

// classify converts a Pebble error to a *halt.Error.
func (d *DB) classify(what string, err error) error {
	if _, ok := errors.AsType[*halt.Error](err); ok {
		return err
	}
	reason, where := halt.Engine, d.dir
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil && info.Path != "" {
		where = info.Path
	}
	if isDamage(err) {
		reason = halt.Damaged
	}
	return &halt.Error{Reason: reason, Where: where, Err: fmt.Errorf("%s: %w", what, err)}
}

// isDamage reports whether an error from an open store indicates corrupt files. Operating system
// errors, such as a full disk, never do.
func isDamage(err error) bool {
	if halt.FromSystem(err) {
		return false
	}
	_, panicked := errors.AsType[*panicError](err)
	return panicked || pebble.IsCorruptionError(err) || errors.Is(err, fs.ErrNotExist)
}

// classifyOpen is like classify for errors of Open. Unreadable data counts as damage unless the
// error came from the operating system.
func (d *DB) classifyOpen(err error) error {
	const what = "open engine"
	if _, ok := errors.AsType[*halt.Error](err); ok {
		return err
	}
	wrapped := fmt.Errorf("%s: %w", what, err)
	switch {
	case strings.Contains(err.Error(), "lock held by current process"), errors.Is(err, syscall.EAGAIN):
		return &halt.Error{Reason: halt.Directory, Where: d.dir, Err: wrapped, Hint: "is another process using it?"}
	case errors.Is(err, pebble.ErrDBAlreadyExists):
		return &halt.Error{Reason: halt.Directory, Where: d.dir, Err: wrapped}
	}
	e := &halt.Error{Reason: halt.Opening(err, halt.Engine), Where: d.dir, Err: wrapped}
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil && info.Path != "" {
		e.Where = info.Path
	}
	return e
}

// backgroundError is called for every failed flush and compaction. It exits the calling goroutine,
// because Pebble would otherwise retry immediately and forever. Deferred calls release Pebble's
// locks, so readers do not hang.
func (d *DB) backgroundError(err error) {
	if errors.Is(err, pebble.ErrCancelledCompaction) || d.closing.Load() {
		return
	}
	_ = d.fail(d.classify("background work", err)) // ignore the result, because fail also records the error in d.failure
	runtime.Goexit()
}

func (d *DB) dataCorruption(info pebble.DataCorruptionInfo) {
	reason, what := halt.Damaged, "stored bytes are damaged"
	if halt.FromSystem(info.Details) {
		reason, what = halt.Engine, "stored bytes cannot be read"
	}
	_ = d.fail(&halt.Error{Reason: reason, Where: info.Path, Err: fmt.Errorf("%s: %w", what, info.Details)})
}

// diskSlow is called every two seconds for an operation that has taken more than five seconds. As
// long as other operations complete, the disk counts as slow and not as hung. The first event in a
// series never fails the engine, because the process, rather than the disk, may have been stalled.
func (d *DB) diskSlow(info pebble.DiskSlowInfo) {
	now := time.Now()
	before := d.slow.Swap(&now)
	isFirst := before == nil || now.Sub(*before) > hungAfter/2
	if isFirst || d.disk.StalledFor(now.Add(-info.Duration)) < hungAfter {
		d.opts.Logger.Warn("disk is slow", "file", info.Path, "operation", info.OpType.String(), "duration", info.Duration)
		return
	}
	_ = d.fail(&halt.Error{Reason: halt.Hung, Where: info.Path, Err: fmt.Errorf("%s has been blocked for %s, and no other disk operation has completed for %s", info.OpType, info.Duration, hungAfter)})
}

func (d *DB) writeStall(info pebble.WriteStallBeginInfo) {
	d.opts.Logger.Warn("writes are stalled until compactions catch up", "reason", info.Reason)
}

// logger adapts Pebble's logger interface to slog.
type logger DB

// Infof discards the message, because Pebble logs every flush and compaction.
func (l *logger) Infof(string, ...any) {}

// Errorf logs the message as a warning. Fatal errors arrive through Fatalf.
func (l *logger) Errorf(format string, args ...any) {
	l.opts.Logger.Warn("engine", "message", fmt.Sprintf(format, args...))
}

// Fatalf fails the engine and never returns, because Pebble would continue writing in an undefined
// state.
func (l *logger) Fatalf(format string, args ...any) {
	d := (*DB)(l)
	_ = d.fail(&halt.Error{Reason: halt.Engine, Where: d.dir, Err: newFatalError(format, args...)})
	select {}
}

// fatalError is a fatal message from Pebble, with its cause.
type fatalError struct {
	message string
	cause   error
}

func newFatalError(format string, args ...any) *fatalError {
	e := &fatalError{message: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			e.cause = err
		}
	}
	return e
}

func (e *fatalError) Error() string { return e.message }
func (e *fatalError) Unwrap() error { return e.cause }

// openState prevents a panic when Open fails. Pebble may start a compaction before it has written
// its log and options files. If one of those writes fails, for example on a full disk, Pebble
// closes caches that the compaction still uses. Pebble holds one lock both during those writes and
// when a compaction begins, so the two are serialized.
type openState struct {
	done, failed, compacted atomic.Bool
}

// checkOpenError inspects and returns the result of creating or writing the file name. If the error
// would make Pebble close resources that a compaction is using, it fails the engine and blocks
// forever instead.
func (d *DB) checkOpenError(name string, err error) error {
	if err == nil || d.opening.done.Load() || !strings.HasSuffix(name, ".dbtmp") && !strings.HasSuffix(name, ".log") {
		return err
	}
	d.opening.failed.Store(true)
	if d.opening.compacted.Load() {
		_ = d.fail(d.classifyOpen(err))
		select {}
	}
	return err
}

// compactionBegin exits the goroutine of a compaction that starts after Open has failed.
func (d *DB) compactionBegin(pebble.CompactionInfo) {
	d.opening.compacted.Store(true)
	if d.opening.failed.Load() {
		runtime.Goexit()
	}
}
