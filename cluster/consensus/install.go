// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// ErrNotNeeded is returned by [InstallCheckpoint] if the replica already has the contents of the checkpoint.
// Nothing was changed.
var ErrNotNeeded = errors.New("the replica already has the checkpoint's entries")

// InstallCheckpoint installs the complete checkpoint in dir as the state machine's state, and
// resets the log to continue after it. The checkpoint must be verified and on the same file system.
// No replica may be open on cfg.Dir, because raft must restart to see the change. InstallCheckpoint
// calls no callback except cfg.OnSwapped, and does not use cfg.Streams.
//
// It returns ErrNotNeeded if the checkpoint is not newer than the state, or if the log contains the
// checkpoint's last entry and later ones, which may have been acknowledged. After a crash at any
// point, Open either finds the old state or finishes the install. Fatal errors are *halt.Error
// values. After any other error the state machine keeps its old state, and dir may have been
// removed.
func InstallCheckpoint(cfg Config, dir string, meta fsm.Meta) error {
	cfg = cfg.withDefaults()
	r := &Replica{cfg: cfg, logger: cfg.Logger}
	r.failStop = newFailStop(cfg.FS, cfg.Dir, cfg.Timeouts.Hang, cfg.Logger, func(error) {})
	err := r.open()
	if err == nil {
		r.logs.onConfiguration = nil
		err = r.adopt(dir, meta)
	}
	return errors.Join(err, r.closeStores())
}

func (r *Replica) adopt(dir string, meta fsm.Meta) error {
	if err := r.checkAdoptable(meta); err != nil {
		return err
	}
	// The current term must not be below the checkpoint's term. Raising it does not cast a vote.
	if r.stable.current().term < meta.Term {
		if err := r.stable.SetUint64([]byte(keyTerm), meta.Term); err != nil {
			return halt.Wrap(halt.Stable, r.stable.path, err)
		}
	}
	if err := r.step("term"); err != nil {
		return err
	}
	return r.swap(dir, meta)
}

// swap replaces the state machine's state and empties the log. An intent file makes the two steps
// crash-safe; see intentFile.
func (r *Replica) swap(dir string, meta fsm.Meta) error {
	cfg, id := r.cfg, entryID{meta.Index, meta.Term}
	if err := writeIntent(cfg.FS, cfg.Dir, id); err != nil {
		return r.failStop.fail(halt.Wrap(halt.Engine, intentPath(cfg.Dir), err))
	}
	if err := r.step("intent"); err != nil {
		return err
	}
	if err := cfg.Machine.Swap(dir, meta); err != nil {
		err = fmt.Errorf("install checkpoint at %d: %w", id.index, err)
		if _, ok := errors.AsType[*halt.Error](err); ok {
			return r.failStop.fail(err)
		}
		return errors.Join(err, removeIntent(cfg.FS, cfg.Dir)) // the state machine refused the checkpoint and is unchanged
	}
	if cfg.OnSwapped != nil {
		cfg.OnSwapped()
	}
	if err := r.step("swap"); err != nil {
		return err
	}
	err := r.logs.reset(id)
	if err == nil {
		err = r.step("reset")
	}
	if err == nil {
		err = removeIntent(cfg.FS, cfg.Dir)
	}
	if err != nil {
		return r.failStop.fail(halt.Wrap(halt.Log, cfg.Dir, fmt.Errorf("clear the log after installing a checkpoint: %w", err)))
	}
	return nil
}

// step calls the test hook, which can abort an install after the named step.
func (r *Replica) step(name string) error {
	if r.cfg.afterStep == nil {
		return nil
	}
	return r.cfg.afterStep(name)
}

// checkAdoptable returns an error unless the checkpoint that meta describes may replace this
// replica's state and log.
func (r *Replica) checkAdoptable(meta fsm.Meta) error {
	if _, err := decodeConfiguration(meta.Configuration); err != nil {
		return err
	}
	if applied := r.appliedIndex(); meta.Index <= applied {
		return fmt.Errorf("checkpoint at index %d, state machine at index %d: %w", meta.Index, applied, ErrNotNeeded)
	}
	if _, last := r.logs.bounds(); last <= meta.Index {
		return nil
	}
	var l raft.Log
	if err := r.logs.get(meta.Index, &l); err != nil {
		return fmt.Errorf("entry %d of the log: %w", meta.Index, err)
	}
	if l.Term == meta.Term {
		return fmt.Errorf("the log already contains the entries from %d on: %w", meta.Index, ErrNotNeeded)
	}
	return nil
}

// BootstrapFromCheckpoint bootstraps a new cluster from the complete checkpoint in the directory
// checkpoint. The only member is the replica cfg.ID, in the new directory cfg.Dir. The state
// machine must be empty and on the same file system as the checkpoint. The index and term continue
// from the checkpoint's. BootstrapFromCheckpoint returns the same errors as [InstallCheckpoint],
// and the directory is unusable after an error.
func BootstrapFromCheckpoint(cfg Config, checkpoint string, meta fsm.Meta) error {
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(cfg.ID), Address: raft.ServerAddress(cfg.ID)}
	meta.Configuration = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}})
	meta.ConfigurationIndex = meta.Index
	return InstallCheckpoint(cfg, checkpoint, meta)
}

// ConfigurationOf returns the cluster configuration recorded in meta.
func ConfigurationOf(meta fsm.Meta) (Configuration, error) {
	conf, err := decodeConfiguration(meta.Configuration)
	if err != nil {
		return Configuration{}, damaged("state", "configuration: %w", err)
	}
	return configEntry{meta.ConfigurationIndex, conf}.export(), nil
}

// intentFile is the name of the file that marks a checkpoint install in progress. An install has
// two atomic, durable steps. It first swaps the state, and then empties the log, because the log
// ends before the checkpoint or conflicts with it. A crash between the steps leaves a log that does
// not match the state, which looks exactly like corruption. So the install writes this file first,
// and the next start completes the install.

const intentFile = "swap-intent"

func intentPath(dir string) string { return filepath.Join(dir, intentFile) }

// writeIntent durably records that the state is about to be replaced by the checkpoint at id.
func writeIntent(files disk.FS, dir string, id entryID) error {
	text := fmt.Appendf(nil, "%d %d", id.index, id.term)
	return disk.WriteFile(files, intentPath(dir), appendCRC(text))
}

// removeIntent durably removes the file that marks a checkpoint installation as in progress.
func removeIntent(files disk.FS, dir string) error {
	if err := files.Remove(intentPath(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return disk.SyncDir(files, dir)
}

// readIntent returns the log position of the checkpoint whose installation has begun in dir; see
// intentFile. It returns the zero entryID if no installation is in progress.
func readIntent(files disk.FS, dir string) (entryID, error) {
	b, err := disk.ReadFile(files, intentPath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return entryID{}, nil
	}
	if err != nil {
		return entryID{}, err
	}
	id, err := decodeIntent(b)
	if err != nil {
		return entryID{}, damaged(intentPath(dir), "%w", err)
	}
	return id, nil
}

func decodeIntent(b []byte) (entryID, error) {
	if len(b) < 4 {
		return entryID{}, errors.New("truncated")
	}
	if err := checkCRC(b); err != nil {
		return entryID{}, err
	}
	var id entryID
	if n, err := fmt.Sscanf(string(b[:len(b)-4]), "%d %d", &id.index, &id.term); err != nil || n != 2 {
		return entryID{}, fmt.Errorf("invalid entry: %w", err)
	}
	return id, nil
}

const maxFileName = 128

// fileNames matches the names of the engine's checkpoint files.
var fileNames = regexp.MustCompile(`^([0-9]{6,20}\.(sst|blob|log)|(MANIFEST|OPTIONS)-[0-9]{6,20}|CURRENT|marker\.[a-z-]{1,40}\.[0-9]{6,20}\.[A-Za-z0-9-]{1,60})$`)

// CheckFileName returns an error unless name is a valid name for a checkpoint file. A file received
// from another node must not be created under any other name.
func CheckFileName(name string) error {
	if len(name) > maxFileName || !fileNames.MatchString(name) {
		return fmt.Errorf("%q is not a checkpoint file", name)
	}
	return nil
}
