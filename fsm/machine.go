// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// Options configures [Open]. The zero value is ready to use.
type Options struct {
	// Logger gets what an operator cares about; nil discards it.
	Logger *slog.Logger
	// CacheBytes and MemTableBytes size the engine; 0 for its defaults.
	CacheBytes, MemTableBytes int64
	// AgentBytes is how much memory the records of agents may take, beside the engine's cache;
	// 0 for 128 MiB. What else a save reads of them may take half of that, and twice that with many agents.
	AgentBytes int
	// Halt is told when the engine fails between two calls; the calls return
	// the error too. May be nil.
	Halt halt.Func
	// MaxLevel replaces the constant of that name, for tests; 0 keeps it.
	MaxLevel uint32
	// FS is the file system; nil for the machine's.
	FS engine.FS
	// Keys encrypt the state; nil leaves it plain.
	Keys *encryption.Keys
}

// Machine is the state machine of one node.
type Machine struct {
	opts Options
	home *engine.Home

	// applying serialises Apply, Swap and Close; it guards recent and home.
	applying sync.Mutex
	recent   *table.Recent

	// mu guards which store is in use; the store itself counts who uses it.
	mu    sync.RWMutex
	store *store

	// published is the state after the last applied batch, for all readers. It is never modified.
	published atomic.Pointer[progress]
	waiters   waiters
	// failed is the error that stopped the machine.
	failed atomic.Pointer[error]
}

// errClosed is the error of a closed machine.
var errClosed error = &hawser.Error{Code: hawser.CodeUnavailable, Op: "state machine", Msg: "it is closed"}

// Open opens the machine in dir, or makes it. Errors are *halt.Error values:
// Level for a state that a newer binary wrote, Damaged for files that are not
// what was written, Directory for a directory that cannot be used.
func Open(dir string, opts Options) (*Machine, error) {
	opts.MaxLevel = cmp.Or(opts.MaxLevel, MaxLevel)
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	home, db, err := engine.OpenHome(dir, engine.Options{
		Logger: opts.Logger, CacheBytes: opts.CacheBytes, MemTableBytes: opts.MemTableBytes, FS: opts.FS, Keys: opts.Keys, OnFatal: opts.Halt,
	})
	if err != nil {
		return nil, err
	}
	p, err := load(db, opts.MaxLevel)
	if err != nil {
		return nil, errors.Join(err, db.Discard())
	}
	if p.state.Level >= table.Level3 {
		db.SeparateLongValues()
	}
	m := &Machine{opts: opts, home: home, recent: table.NewRecent(opts.AgentBytes), store: newStore(db)}
	m.publish(&p)
	return m, nil
}

func (m *Machine) publish(p *progress) {
	m.published.Store(p)
	m.waiters.reached(p.Index)
}

// Applied returns index and term of the last entry that Apply took, which
// need not be durable.
func (m *Machine) Applied() (index, term uint64) {
	p := m.published.Load()
	return p.Index, p.Term
}

// Info returns what the machine knows of the cluster, as of the last applied batch.
func (m *Machine) Info() Info { return infoOf(&m.published.Load().state) }

// Meta returns how far the machine has come, which need not be durable. The
// configuration must not be modified.
func (m *Machine) Meta() (Meta, error) {
	if err := m.stopped(); err != nil {
		return Meta{}, err
	}
	return m.published.Load().Meta, nil
}

// Marks returns the replica digests that go with [Machine.Meta].
func (m *Machine) Marks() (Marks, error) {
	if err := m.stopped(); err != nil {
		return Marks{}, err
	}
	return m.published.Load().Marks, nil
}

// Durable returns how far a machine would have come that is opened after a
// power cut now.
func (m *Machine) Durable() (Meta, error) {
	s, err := m.acquire()
	if err != nil {
		return Meta{}, err
	}
	defer m.done(s)
	values, err := s.db.Durable([]byte(appliedKey), []byte(configurationKey))
	if err != nil {
		return Meta{}, err
	}
	p, err := parseProgress(values[0], values[1])
	return p.Meta, err
}

// Disk returns what notes the writes of the machine. Whoever writes to the same disk notes
// its own there too, and learns whether the disk still does anything.
func (m *Machine) Disk() *disk.Progress { return m.home.Disk() }

// Flush makes everything durable that was applied before the call.
func (m *Machine) Flush() error {
	s, err := m.acquire()
	if err != nil {
		return err
	}
	defer m.done(s)
	return s.db.Flush()
}

// Fewer than minPreload agents stay in the engine's cache. preloadStep records take about a millisecond.
const minPreload, preloadStep = 10_000, 1000

// Preload reads some agents into memory, and reports whether more are left. After a start, a Swap or
// an import, the first save of each agent would otherwise search the disk. Apply waits meanwhile.
func (m *Machine) Preload() (more bool, err error) {
	if m.Info().Agents < minPreload {
		return false, nil
	}
	return m.preload(preloadStep)
}

func (m *Machine) preload(records int) (more bool, err error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	err = m.withStore(func(db *engine.DB) error {
		if state := m.published.Load().state; !state.Importing {
			more, err = table.NewTx(db, m.recent, nil, state).Preload(records)
		}
		return err
	})
	return more, err
}

// Metrics returns numbers about the engine.
func (m *Machine) Metrics() (engine.Metrics, error) {
	s, err := m.acquire()
	if err != nil {
		return engine.Metrics{}, err
	}
	defer m.done(s)
	return s.db.Metrics(), nil
}

// Close flushes and closes the machine and fails who waits. Views stay valid;
// the engine ends with the last of them. Close may be called again.
func (m *Machine) Close() error {
	return m.close(func(s *store) error { return s.db.Flush() })
}

// Discard is Close without the flush: what was not durable is left to the log,
// as after a crash.
func (m *Machine) Discard() error {
	return m.close(func(*store) error { return nil })
}

func (m *Machine) close(finish func(*store) error) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.mu.Lock()
	s := m.store
	m.store = nil
	m.mu.Unlock()
	if s == nil {
		return nil
	}
	m.waiters.fail(errClosed)
	return errors.Join(finish(s), m.release(s))
}

// stopped returns the error that stopped the machine, if any.
func (m *Machine) stopped() error {
	if err := m.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// stop latches the first error after which the machine does nothing.
func (m *Machine) stop(err error) error {
	err = halt.Wrap(halt.Engine, "state machine", err)
	if m.failed.CompareAndSwap(nil, &err) {
		m.waiters.fail(err)
	}
	return m.stopped()
}

// String returns where the machine is in the log.
func (m *Machine) String() string {
	index, term := m.Applied()
	return fmt.Sprintf("machine at index %d of term %d", index, term)
}
