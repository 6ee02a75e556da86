// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/telemetry/logging"
)

// Replica is one member's replica of the log. It is safe for concurrent use.
type Replica struct {
	cfg        Config
	logger     *slog.Logger
	failStop   *failStop
	logs       *logStore
	stable     *stableStore
	commitFile *commitIndexFile
	snaps      *snapshotStore
	fsm        *machineFSM
	trans      *transport

	// raft is nil during startup, when raft already calls the log and the transport.
	raft atomic.Pointer[raft.Raft]
	// transferring counts the leadership transfers in progress.
	transferring atomic.Int64
	holds        holds
	// snapshotsTaken counts the snapshots since Open.
	snapshotsTaken atomic.Uint64

	wake    chan struct{} // capacity 1: leadership or configuration may have changed
	closing chan struct{}
	wg      sync.WaitGroup
	once    sync.Once
	closed  error // the result of Close; written inside once.Do

	snapshots    sync.Mutex // serializes snapshots; guards lastSnapshot
	lastSnapshot snapshotPoint
}

// Open opens or creates the replica in cfg.Dir and starts raft. A new replica waits until it is
// bootstrapped or added to a cluster.
//
// Errors about the directory are *halt.Error values, and a corrupt directory is quarantined. Open
// does not call cfg.Halt for errors that it returns.
func Open(cfg Config) (*Replica, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	r := &Replica{
		cfg: cfg, logger: cfg.Logger,
		wake: make(chan struct{}, 1), closing: make(chan struct{}),
	}
	r.failStop = newFailStop(cfg.FS, cfg.Dir, cfg.Timeouts.Hang, cfg.Logger, r.halted)
	err := r.open()
	if err == nil {
		r.lastSnapshot = snapshotPoint{at: time.Now(), applied: r.appliedIndex()}
		err = r.replayCommitted()
	}
	if err == nil && cfg.CheckReplayed != nil {
		err = cfg.CheckReplayed(r.unapplied)
	}
	if err != nil {
		if he, ok := errors.AsType[*halt.Error](err); ok && he.Reason == halt.Damaged {
			err = errors.Join(err, Quarantine(cfg.FS, cfg.Dir, err))
		}
		return nil, errors.Join(err, r.closeStores())
	}
	r.failStop.running.Store(true)
	r.trans = newTransport(cfg, r.failStop, (*inbound)(r))
	r.logs.onOwnCommands = r.replicateEarly
	if err := r.startRaft(); err != nil {
		return nil, errors.Join(err, r.trans.stop(), r.closeStores())
	}
	r.wg.Go(r.control)
	r.wg.Go(r.maintain)
	return r, nil
}

// halted is called once, at the replica's first failure.
func (r *Replica) halted(err error) {
	r.logger.Error("replica stopped after a fatal error", "err", err)
	r.notify()
	r.cfg.Halt(err)
}

// open opens the stores and checks that they are consistent with the state machine.
func (r *Replica) open() error {
	cfg := r.cfg
	if err := cfg.FS.MkdirAll(cfg.Dir, 0o700); err != nil {
		return &halt.Error{Reason: halt.Directory, Where: cfg.Dir, Err: err}
	}
	if err := errors.Join(CheckQuarantine(cfg.FS, cfg.Dir), cfg.checkKind()); err != nil {
		return err
	}
	stablePath := filepath.Join(cfg.Dir, stableFile)
	if !exists(cfg.FS, cfg.markPath()) && exists(cfg.FS, stablePath) {
		return damaged(cfg.markPath(), "the log is missing, but the node took part in elections")
	}
	var err error
	if r.commitFile, err = openCommitIndexFile(cfg.FS, cfg.Dir); err != nil {
		return &halt.Error{Reason: halt.Directory, Where: filepath.Join(cfg.Dir, commitFileName), Err: err}
	}
	if r.logs, err = openLog(cfg, r.failStop, (*progress)(r)); err != nil {
		return err
	}
	_, last := r.logs.bounds()
	if r.stable, err = openStable(stablePath, last == 0 && r.appliedIndex() == 0, r.failStop); err != nil {
		return err
	}
	if last == 0 && r.appliedIndex() == 0 {
		if err := r.stable.undoBootstrap(); err != nil {
			return err
		}
	}
	if err := r.checkStart(); err != nil {
		return err
	}
	if r.snaps, err = newSnapshotStore(cfg); err != nil {
		return &halt.Error{Reason: halt.Directory, Where: cfg.Dir, Err: err}
	}
	r.logs.onConfiguration = r.notify
	r.fsm = &machineFSM{
		machine: cfg.Machine, failStop: r.failStop, commitFile: r.commitFile, onApplied: cfg.OnApplied,
		onConfiguration: func(index uint64) { r.logs.configurationCommitted(index); r.notify() },
	}
	return nil
}

// startRaft starts raft on the open stores.
func (r *Replica) startRaft() error {
	conf := r.raftConfig()
	var instance *raft.Raft
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err = catchPanic(r.cfg.Dir, "start raft", func() (err error) {
			instance, err = raft.NewRaft(conf, r.fsm, r.logs, r.stable, r.snaps, r.trans)
			return err
		})
	}()
	select {
	case <-ended:
	case <-r.failStop.stopped:
		r.failStop.unpark() // NewRaft may be blocked in failStop.park
		<-ended
	}
	if instance == nil {
		if lerr := r.failStop.Err(); lerr != nil {
			return lerr
		}
		return fmt.Errorf("start raft in %s: %w", r.cfg.Dir, err)
	}
	instance.RegisterObserver(raft.NewObserver(nil, false, func(*raft.Observation) bool {
		r.notify()
		return false
	}))
	r.raft.Store(instance)
	r.notify()
	return nil
}

// raftConfig returns raft's configuration. Two options are deliberately unset: NotifyCh blocks
// raft, and RestoreCommittedLogs loses the configuration. The replica schedules snapshots itself;
// see maintain.
func (r *Replica) raftConfig() *raft.Config {
	c, t := raft.DefaultConfig(), r.cfg.Timeouts
	c.LocalID = raft.ServerID(r.cfg.ID)
	c.HeartbeatTimeout, c.ElectionTimeout = t.Heartbeat, t.Heartbeat
	c.LeaderLeaseTimeout, c.CommitTimeout = t.Lease, t.Commit
	c.MaxAppendEntries, c.BatchApplyCh = raftBatchEntries, true
	c.SnapshotInterval, c.SnapshotThreshold = neverInterval, neverThreshold
	c.TrailingLogs = 0 // the log store decides what to keep
	c.ShutdownOnRemove = false
	c.NoSnapshotRestoreOnStart = true
	c.NoLegacyTelemetry = true
	c.Logger = logging.HCLog(newRaftLogHandler(r.logger.Handler()))
	return c
}

// These values disable raft's own snapshot schedule.
const (
	neverInterval  = 1000 * time.Hour
	neverThreshold = 1 << 62
)

// notify wakes the control loop. It never blocks.
func (r *Replica) notify() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Close stops the replica, joins its goroutines, and waits a limited time for raft to stop. It
// closes Streams but not the state machine. If raft does not stop in time, its stores stay open and
// Close returns an error. Close is idempotent.
func (r *Replica) Close(ctx context.Context) error {
	r.once.Do(func() { r.closed = r.shutdown(ctx) })
	return r.closed
}

func (r *Replica) shutdown(ctx context.Context) error {
	close(r.closing)
	r.wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeouts.Close)
	defer cancel()
	future := r.raft.Load().Shutdown()
	r.failStop.unpark()
	// Close the connections first, so that raft's outgoing RPCs end immediately.
	err := r.trans.stop()
	if werr := await(ctx, nil, func() raft.Future { return future }); werr != nil {
		return errors.Join(err, fmt.Errorf("raft did not stop, so its files remain open: %w", werr))
	}
	return errors.Join(err, r.closeStores())
}

// closeStores closes the stores that are open.
func (r *Replica) closeStores() error {
	errs := []error{r.commitFile.Close()}
	if r.logs != nil {
		errs = append(errs, r.logs.Close())
	}
	if r.stable != nil {
		errs = append(errs, r.stable.Close())
	}
	return errors.Join(errs...)
}

// control reports leadership and configuration changes from a single goroutine.
func (r *Replica) control() {
	var seen reportedState
	for {
		select {
		case <-r.closing:
			r.report(&seen, Leadership{})
			return
		case <-r.wake:
			r.report(&seen, r.leadership())
			if r.cfg.OnElectionChange != nil {
				r.cfg.OnElectionChange()
			}
		}
	}
}

// reportedState is the leadership and the configuration that the replica last reported through its
// callbacks.
type reportedState struct {
	leadership    Leadership
	configuration uint64
}

// leadership returns raft's current role and term. The two are consistent, because raft leaves the
// Leader state before it changes its term.
func (r *Replica) leadership() Leadership {
	instance := r.raft.Load()
	for {
		term := instance.CurrentTerm()
		leader := r.isLeading()
		if instance.CurrentTerm() == term {
			return Leadership{Term: term, Leader: leader}
		}
	}
}

// report compares the current leadership and configuration with seen, and calls the callbacks for
// any changes. If the node lost and regained the leadership since the last call, the callback
// receives both events.
func (r *Replica) report(seen *reportedState, now Leadership) {
	was := seen.leadership
	if now != was && r.cfg.OnLeadership != nil {
		if was.Leader {
			r.cfg.OnLeadership(Leadership{Term: was.Term})
		}
		if now.Leader {
			r.cfg.OnLeadership(now)
		}
	}
	if now.Leader && now != was { // the last call may have seen this term's candidate
		r.trans.peers.reset(now.Term, time.Now())
	}
	seen.leadership = now
	if conf := r.Configuration(); conf.Index != seen.configuration {
		seen.configuration = conf.Index
		if r.cfg.OnConfiguration != nil {
			r.cfg.OnConfiguration(conf)
		}
	}
}

// isLeading reports whether raft is the leader and the replica has not failed.
func (r *Replica) isLeading() bool {
	instance := r.raft.Load()
	return instance != nil && instance.State() == raft.Leader && r.failStop.Err() == nil
}

// progress adapts a Replica to the logProgress interface.
type progress Replica

// Applied implements logProgress.
func (p *progress) Applied() uint64 { return (*Replica)(p).appliedIndex() }

// Durable implements logProgress.
func (p *progress) Durable() (uint64, error) {
	meta, err := p.cfg.Machine.Durable()
	return meta.Index, err
}

// Commit implements logProgress.
func (p *progress) Commit() uint64 {
	return max(p.commitFile.newest().index, (*Replica)(p).CommitIndex())
}

// IsLeader implements logProgress.
func (p *progress) IsLeader() bool { return (*Replica)(p).isLeading() }

// inbound adapts a Replica to the receiver interface.
type inbound Replica

// Term implements receiver.
func (i *inbound) Term() uint64 { return (*Replica)(i).Term() }

// Holds implements receiver.
func (i *inbound) Holds(id entryID) bool { return i.logs.contains(id) }

// Emptied implements receiver.
func (i *inbound) Emptied() entryID {
	i.logs.mu.Lock()
	defer i.logs.mu.Unlock()
	if i.logs.last != 0 {
		return entryID{}
	}
	return i.logs.installed
}

// Applied implements receiver.
func (i *inbound) Applied() uint64 { return (*Replica)(i).appliedIndex() }

// Offered implements receiver.
func (i *inbound) Offered() bool { return i.cfg.OnOffer != nil && i.cfg.OnOffer() }
