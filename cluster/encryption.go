// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

const (
	// encryptionRate limits the bytes per second at which existing files are encrypted.
	encryptionRate = 64 << 20
	// encryptRetryInterval is the delay before retrying files that were in use or failed to
	// encrypt.
	encryptRetryInterval = 10 * time.Second
)

// keyChanged is the log message for a new key. Even a node without a schedule cannot know which archives
// use the previous key.
const keyChanged = "the encryption key has changed; keep the previous key as long as you keep backups that it encrypts"

// encrypter reloads the operator's key, and encrypts the files that do not use the newest key.
type encrypter struct {
	node   *Node
	source encryption.Source
	// reloadNow has capacity 1 and triggers a reload of the key. A key command runs only if
	// runCommand is also set.
	reloadNow  chan struct{}
	runCommand atomic.Bool
	// wake has capacity 1 and signals that there may be files to encrypt.
	wake     chan struct{}
	progress atomic.Pointer[encryption.KeyUsage]
}

func (c Config) encryptionKey() encryption.Source {
	return encryption.Source{File: c.EncryptionKeyFile, Command: c.EncryptionKeyCommand}
}

// openEncryption loads the keys of the data directory. It creates them if a key is configured for
// the first time.
func (n *Node) openEncryption(ctx context.Context) error {
	source := n.cfg.encryptionKey()
	secrets, err := source.Read(ctx)
	if err != nil {
		return err
	}
	keys, err := loadKeys(n.dir.FS(), n.dir.Path(), n.dir.Node().State(), secrets)
	if err != nil || keys == nil && !source.IsSet() {
		return err
	}
	dir, log := n.dir.Path(), n.componentLog("encryption")
	if keys == nil {
		_, err := n.dir.FS().Lstat(filepath.Join(dir, "state"))
		hasData := !errors.Is(err, fs.ErrNotExist)
		if keys, err = encryption.Create(n.dir.FS(), dir, secrets, hasData); err != nil {
			return &halt.Error{Reason: halt.Directory, Where: dir, Err: err}
		}
		log.Info("encryption at rest is enabled for this node", "key", keys.SecretID(), "encrypts_old_files", hasData)
	} else if changed, err := keys.Use(secrets); err != nil {
		return &halt.Error{Reason: halt.Directory, Where: dir, Err: err}
	} else if changed {
		log.Info(keyChanged, "key", keys.SecretID())
	}
	// Mark the directory as encrypted, or earlier versions would treat its files as damaged.
	if err := n.dir.Node().Update(func(s *datadir.State) error { s.Encrypt(); return nil }); err != nil {
		return err
	}
	n.keys = keys
	n.encryption = &encrypter{node: n, source: source, reloadNow: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	return nil
}

// loadKeys returns the keys of a data directory, or nil if the directory has never been encrypted.
func loadKeys(files disk.FS, dir string, state datadir.State, secrets encryption.Secrets) (*encryption.Keys, error) {
	keys, err := encryption.Load(files, dir, secrets)
	if err == nil && keys == nil && state.Encrypted() {
		err = errors.New("the data is encrypted, and cannot be read because the file \"keys\" is missing")
	}
	if err == nil {
		return keys, nil
	}
	stopped := &halt.Error{Reason: halt.Directory, Where: dir, Err: err}
	if !errors.Is(err, encryption.ErrLocked) {
		stopped.Hint = "restore that file, or start the node with an empty directory, so that it rejoins as a new member"
	}
	return nil, stopped
}

// checkEncryption returns an error if the node could not decrypt its files with the configured key.
func (c Config) checkEncryption(ctx context.Context, state datadir.State) error {
	secrets, err := c.encryptionKey().Read(ctx)
	if err == nil {
		_, err = loadKeys(disk.OS, c.DataDir, state, secrets)
	}
	return err
}

// reload implements reloader.
func (e *encrypter) reload(ctx context.Context) (changed bool, err error) {
	runCommand := e.runCommand.Swap(false)
	if e.source.Command != "" && !runCommand || isPipe(e.source.File) {
		return false, nil
	}
	secrets, err := e.source.Read(ctx)
	if err != nil {
		return false, err
	}
	if changed, err = e.node.keys.Use(secrets); changed {
		e.rescan()
		e.node.recheckBackupKey()
	}
	return changed, err
}

// logReload implements reloader.
func (e *encrypter) logReload(changed bool, err error) {
	log := e.node.componentLog("encryption")
	switch {
	case err != nil:
		log.Warn("failed to reload the encryption key; keeping the current key", "key", e.node.keys.SecretID(), "error", err)
	case changed:
		log.Info(keyChanged, "key", e.node.keys.SecretID())
	}
}

// requestReload triggers a reload of the key, even if it comes from a command.
func (e *encrypter) requestReload() {
	e.runCommand.Store(true)
	select {
	case e.reloadNow <- struct{}{}:
	default: // a reload is already pending
	}
}

// rescan triggers a search for files to encrypt. e may be nil.
func (e *encrypter) rescan() {
	if e == nil {
		return
	}
	select {
	case e.wake <- struct{}{}:
	default: // a search for files to encrypt is already pending
	}
}

// run encrypts files until ctx ends.
func (e *encrypter) run(ctx context.Context) {
	log, rate := e.node.componentLog("encryption"), flowcontrol.NewThrottle(encryptionRate, &e.node.machine.Disk().Pacer)
	for {
		wasSettled := e.node.keys.IsSettled()
		share, err := e.node.keys.Renew(ctx, encryption.Renewal{
			Files: []string{"state", "wal"}, Transient: []string{"fetch", "install", "send"}, Rate: rate,
			OnProgress: func(s encryption.KeyUsage) { e.progress.Store(&s) },
		})
		if ctx.Err() != nil {
			return
		}
		var retry <-chan time.Time
		switch {
		case err != nil:
			log.Warn("failed to encrypt some files; retrying later", "error", err)
			retry = time.After(encryptRetryInterval)
		case share.Remaining() > 0:
			retry = time.After(encryptRetryInterval)
		case !wasSettled:
			log.Info("all files are encrypted with the newest key", "bytes", share.Newest)
		}
		select {
		case <-ctx.Done():
			return
		case <-retry:
		case <-e.wake:
		}
	}
}

// pending returns the bytes that do not use the newest key yet, and the total bytes. e may be nil.
func (e *encrypter) pending() (rest, all int64) {
	if e == nil || e.progress.Load() == nil {
		return 0, 0
	}
	share := *e.progress.Load()
	return share.Remaining(), share.Remaining() + share.Newest
}
