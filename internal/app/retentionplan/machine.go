// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package retentionplan

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

const (
	// maxInMemory is the max number of records that a machine keeps in memory.
	maxInMemory = 1_000_000
	// cacheBytes is the size of each cache and memtable of a machine.
	cacheBytes = 8 << 20
)

// machine is a temporary state machine whose clock is fixed at now.
type machine struct {
	state *fsm.Machine
	now   time.Time
	// dir is the temporary directory, or empty if the state is in memory.
	dir string
}

// openMachine returns an empty machine, which the caller must close.
func openMachine(now time.Time, onDisk bool) (_ *machine, err error) {
	m := &machine{now: now}
	opts := fsm.Options{CacheBytes: cacheBytes, MemTableBytes: cacheBytes, AgentBytes: cacheBytes}
	if onDisk {
		if m.dir, err = os.MkdirTemp("", "hawser-retention-"); err != nil {
			return nil, fmt.Errorf("%w; set TMPDIR to a writable directory", err)
		}
		opts.Keys, err = randomKeys(m.dir)
	} else {
		opts.FS = engine.NewMemoryFS()
	}
	if err == nil {
		m.state, err = fsm.Open(filepath.Join(m.dir, "state"), opts)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(m.dir))
	}
	return m, nil
}

// randomKeys creates keys for dir that only this process can use. The archive may be encrypted, so its
// names and labels must not reach the disk as plaintext.
func randomKeys(dir string) (*encryption.Keys, error) {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	secrets, err := encryption.ParseSecrets(hex.AppendEncode(nil, key[:]))
	if err != nil {
		return nil, err
	}
	return encryption.Create(disk.OS, dir, secrets, false)
}

func (m *machine) close() error { return errors.Join(m.state.Discard(), os.RemoveAll(m.dir)) }

// apply applies the commands as one log entry. It returns an error if any command is rejected.
func (m *machine) apply(commands ...fsm.Command) error {
	if len(commands) == 0 {
		return nil
	}
	encoded := make([][]byte, len(commands))
	for i, c := range commands {
		encoded[i] = fsm.AppendCommand(nil, c)
	}
	index, _ := m.state.Applied()
	applied, err := m.state.Apply([]fsm.Entry{
		{Index: index + 1, Term: 1, Kind: fsm.EntryCommand, Data: fsm.AppendBatch(nil, fsm.BatchID{}, m.now.UnixNano(), encoded)},
	})
	if err != nil {
		return err
	}
	for i := range applied[0].Results {
		if err := applied[0].Results[i].Err; err != nil {
			return err
		}
	}
	return nil
}

// scanStep examines the next agents after the given one. If more is true, the scan continues after
// last.
type scanStep func(m *machine, v *fsm.View, after hawser.AgentID) (last hawser.AgentID, more bool, err error)

// scan calls step with a new view until step has examined all agents.
func (m *machine) scan(ctx context.Context, step scanStep) error {
	var after hawser.AgentID
	for more := true; more; {
		v, err := m.state.View()
		if err != nil {
			return err
		}
		after, more, err = step(m, v, after)
		if err := errors.Join(err, v.Close(), context.Cause(ctx)); err != nil {
			return err
		}
	}
	return nil
}
