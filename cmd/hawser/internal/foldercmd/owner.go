// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/storage/exclusive"
)

const (
	// heartbeatInterval is the interval at which a node rewrites the owner file, and checks its files.
	heartbeatInterval = time.Second
	// ownerTimeout is the time without a heartbeat after which an owner counts as dead.
	ownerTimeout  = 5 * time.Second
	maxOwnerBytes = 4 << 10
)

// owner is the content of the owner file.
type owner struct {
	// ID is random, and differs for each claim.
	ID   string `json:"id"`
	Host string `json:"host"`
	// PIDSpace identifies the set of processes in which PID is valid. It is empty if unknown.
	PIDSpace  string `json:"pid_space"`
	PID       int    `json:"pid"`
	Heartbeat uint64 `json:"heartbeat"`
	// Replaced is the reason for which the owner has abandoned the folder's files.
	Replaced string `json:"replaced,omitempty"`
}

// readOwner returns the zero owner for a file that is still being written, or was cut by a crash.
func readOwner(r io.Reader) (owner, error) {
	var o owner
	text, err := io.ReadAll(io.LimitReader(r, maxOwnerBytes))
	if json.NewDecoder(bytes.NewReader(text)).Decode(&o) != nil {
		o = owner{}
	}
	return o, err
}

// writeTo overwrites the beginning of f. readOwner ignores any rest of a longer text.
func (o owner) writeTo(f *os.File) error {
	return json.NewEncoder(io.NewOffsetWriter(f, 0)).Encode(o)
}

// pidSpace returns the value of [owner.PIDSpace] for this process.
func pidSpace(host string) string {
	if runtime.GOOS != "linux" {
		return host
	}
	boot, bootErr := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if bootErr != nil || err != nil {
		return ""
	}
	return strings.TrimSpace(string(boot)) + " " + namespace
}

// claim is this process's ownership of a folder. It excludes processes that do not share this
// process's file locks. Its methods are safe for concurrent use.
type claim struct {
	dir   *os.Root
	owner owner
	// file stays open, so that its inode number is not reused.
	file *os.File
	info fs.FileInfo
	// writing keeps a heartbeat from overwriting the reason that abandon records.
	writing sync.Mutex
}

// claimFolder creates the owner file in dir, which messages call path. It fails if another node runs on
// the folder, or has abandoned it. The caller must hold the lock on the marker or on node.lock.
func claimFolder(ctx context.Context, dir *os.Root, path string) (*claim, error) {
	host, _ := os.Hostname() // without a name, a restart after a crash may wait for ownerTimeout
	c := &claim{dir: dir, owner: owner{ID: rand.Text(), Host: host, PIDSpace: pidSpace(host), PID: os.Getpid()}}
	for ctx.Err() == nil {
		var err error
		if c.file, err = dir.OpenFile(ownerFile, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600); errors.Is(err, fs.ErrExist) {
			if err = c.removeDeadOwner(ctx, path); err == nil || exclusive.IsGone(err) {
				continue
			}
		}
		if err != nil {
			return nil, err
		}
		if err = c.owner.writeTo(c.file); err == nil {
			c.info, err = c.file.Stat()
		}
		if err != nil {
			return nil, errors.Join(err, c.file.Close(), dir.Remove(ownerFile))
		}
		return c, nil
	}
	return nil, notReady(path)
}

// removeDeadOwner watches the owner file until its process proves dead or alive. It compares no
// clocks, because they differ between machines.
func (c *claim) removeDeadOwner(ctx context.Context, path string) error {
	var last owner
	for since := time.Now(); ; {
		isSilent := time.Since(since) >= ownerTimeout // evaluated before the read, in case this process is suspended
		f, err := c.dir.Open(ownerFile)               // a network drive refreshes its cache at an open
		if err != nil {
			return err
		}
		found, err := readOwner(f)
		switch err = errors.Join(err, f.Close()); {
		case err != nil:
			return err
		case found.Replaced != "":
			return folder.Invalidf("files of the folder %s were replaced while its node was running (%s), so it may mix two states; "+
				"delete the folder and copy it again, or delete %s to use the files as they are", path, found.Replaced, filepath.Join(path, ownerFile))
		case found.ID != last.ID:
			last, since = found, time.Now()
			continue
		case found.Heartbeat != last.Heartbeat:
			return folder.Invalidf("the folder %s is in use by another node (process %d on %s), which does not share file locks with this program, "+
				"as on a network drive or a mount of Docker Desktop; stop that node, or run a server for both programs", path, found.PID, found.Host)
		case isSilent, found.PIDSpace != "" && found.PIDSpace == c.owner.PIDSpace && hasExited(found.PID):
			return c.dir.Remove(ownerFile)
		}
		if !async.Sleep(ctx, pollInterval) {
			return notReady(path)
		}
	}
}

// check returns an error if the owner file was removed or replaced.
func (c *claim) check() error { return checkSame(c.dir, ownerFile, c.info) }

// checkSame returns an error if name in dir is no longer the file that was describes.
func checkSame(dir *os.Root, name string, was fs.FileInfo) error {
	if now, err := dir.Lstat(name); exclusive.IsGone(err) || err == nil && !os.SameFile(now, was) {
		return exclusive.Replaced(name)
	}
	return nil
}

// heartbeat increments the counter in the owner file. It opens the file each time, because a network
// drive publishes a write at the close. The error matches exclusive.ErrReplaced if the file names
// another owner.
func (c *claim) heartbeat() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	f, err := c.dir.OpenFile(ownerFile, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	found, err := readOwner(f)
	if err == nil && found.ID != c.owner.ID {
		err = exclusive.Replaced(ownerFile)
	}
	if err == nil {
		found.Heartbeat++
		err = found.writeTo(f)
	}
	return errors.Join(err, f.Close())
}

// abandon records that the folder's files were replaced, so that later claims fail. It has no effect
// on the folder if the owner file was removed, as by a takeover or with the whole folder.
func (c *claim) abandon(reason error) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	o := c.owner
	o.Replaced = reason.Error()
	return errors.Join(o.writeTo(c.file), c.file.Sync())
}

// release removes the owner file, unless it belongs to another process.
func (c *claim) release() error {
	isOwn := c.check() == nil
	err := c.file.Close()
	if isOwn {
		err = errors.Join(err, c.dir.Remove(ownerFile))
	}
	return err
}

// whileClaimed calls change while this process owns the folder at path. It sends no heartbeat, so
// change must be brief.
func whileClaimed(ctx context.Context, path string, change func() error) error {
	dir, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	c, err := claimFolder(ctx, dir, path)
	if err != nil {
		return err
	}
	if err := change(); err != nil {
		_ = c.release()
		return err
	}
	return c.release()
}
