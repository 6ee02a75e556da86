// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
)

// machineFSM adapts a Machine to raft.FSM. Raft calls its methods from a single goroutine; only
// Persist runs on another. After an error from the Machine, it applies no more entries.
type machineFSM struct {
	machine   Machine
	failStop  *failStop
	onApplied func([]fsm.Applied)
	// onConfiguration is called for each committed configuration.
	onConfiguration func(index uint64)
	// commitFile records committed entries before they are reported as applied.
	commitFile *commitIndexFile
}

var (
	_                   raft.BatchingFSM = (*machineFSM)(nil)
	_                   raft.FSMSnapshot = persister{}
	errMachineIsStopped                  = errors.New("the state machine is stopped")
)

// Apply implements raft.FSM.
func (f *machineFSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. Results are not delivered through raft's futures, so it
// returns one nil for each entry.
func (f *machineFSM) ApplyBatch(logs []*raft.Log) []any {
	answers := make([]any, len(logs))
	entries := machineEntries(logs)
	var configuration uint64
	for _, e := range entries {
		if e.Kind == fsm.EntryConfiguration {
			configuration = e.Index
		}
	}
	f.commitFile.advance(logs)
	var applied []fsm.Applied
	err := f.failStop.do(halt.Engine, "state", "apply", func() error {
		var err error
		applied, err = f.apply(entries)
		return err
	})
	if err != nil {
		return answers // the replica has failed and applies nothing more
	}
	if f.onApplied != nil {
		f.onApplied(applied)
	}
	if configuration != 0 {
		f.onConfiguration(configuration)
	}
	return answers
}

// apply passes entries to the state machine. A panic in the state machine is a bug that all
// replicas hit at the same entry. Their files are intact, so the panic must not be reported as
// corruption, which would permanently quarantine every directory in the cluster. A fault on a
// memory-mapped file does count as corruption.
func (f *machineFSM) apply(entries []fsm.Entry) (applied []fsm.Applied, err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }:
			panic(p)
		default:
			f.failStop.logger.Error("the state machine panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			err = &halt.Error{
				Reason: halt.Engine, Where: "state", Err: fmt.Errorf("the state machine panicked: %v", p),
				Hint: "this is a bug in Hawser, and the data files are not at fault: report it, and restart the node with a fixed version",
			}
		}
	}()
	return f.machine.Apply(entries)
}

// Snapshot implements raft.FSM.
func (f *machineFSM) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.failStop.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", errMachineIsStopped, err)
	}
	return persister{f}, nil
}

// persister takes a snapshot by flushing the state machine.
type persister struct{ f *machineFSM }

// Persist implements raft.FSMSnapshot. When it returns, everything that raft
// delivered before Snapshot is durable, and raft may truncate the log.
func (p persister) Persist(sink raft.SnapshotSink) error {
	if err := p.f.failStop.do(halt.Engine, "state", "flush", p.f.machine.Flush); err != nil {
		return err
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (persister) Release() {}

// Restore implements raft.FSM. Raft never calls it, because the transport intercepts all snapshots;
// see answerOffer.
func (*machineFSM) Restore(io.ReadCloser) error { return errors.ErrUnsupported }
