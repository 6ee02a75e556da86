// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// attachTimeout limits an attach, which may wait for one node to stop and for the next to start.
	attachTimeout = 2 * time.Minute
	pollInterval  = 5 * time.Millisecond
	// maxStarts is the max number of times that attach starts a node, if each node exits without
	// reporting an error.
	maxStarts = 3
)

// attach returns the running node of the folder at path, and starts the node if necessary. It
// restarts the node's idle timer, so the caller has the full idle time to connect before the node
// exits.
func attach(ctx context.Context, path string, o options) (folder.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	marker, err := openMarker(path, o.existing)
	if err != nil {
		return folder.Node{}, err
	}
	defer func() { _ = marker.Close() }()
	for err = marker.Lock(); errors.Is(err, disk.ErrLocked); err = marker.Lock() {
		if !async.Sleep(ctx, pollInterval) {
			return folder.Node{}, notReady(path)
		}
	}
	if err != nil {
		return folder.Node{}, err
	}
	complete, err := checkFormat(path, marker)
	if err == nil && !complete {
		err = whileClaimed(ctx, path, func() error { return initialize(path, marker) })
	}
	if err != nil {
		return folder.Node{}, err
	}
	token, err := readToken(path, path)
	if err != nil {
		return folder.Node{}, err
	}
	node, err := awaitNode(ctx, path, o.idle)
	node.Path, node.LockFile, node.Token = path, filepath.Join(path, lockFile), token
	return node, err
}

// awaitNode waits until the folder's node accepts clients, and starts a node whenever none is
// running. The caller must hold the lock on the folder's marker file.
func awaitNode(ctx context.Context, path string, idle time.Duration) (folder.Node, error) {
	var (
		exited       <-chan error // receives the exit of the node that this call has started; nil if no such node is running
		starts       int
		failingSince time.Time
	)
	for {
		if exited == nil {
			running, err := isRunning(ctx, path)
			if err == nil && !running {
				if starts++; starts > maxStarts {
					return folder.Node{}, folder.Invalidf("the node of the folder %s exits at every start; see %s", path, filepath.Join(path, logFile))
				}
				exited, err = start(path, idle)
			}
			if err != nil {
				return folder.Node{}, err
			}
		}
		node, found, err := readAddress(path)
		if err != nil {
			return folder.Node{}, err
		}
		if found {
			began := time.Now()
			conn, err := node.Connect(ctx)
			if err == nil {
				return node, conn.Close()
			}
			if failingSince.IsZero() { // keep trying for a while, because the node may be exiting
				failingSince = began
			}
			if time.Since(failingSince) >= folder.HandshakeTimeout {
				return folder.Node{}, hawser.Errorf(hawser.CodeUnavailable, "", "",
					"the node of the folder %s (process %d) does not respond; it may be suspended, or run in another container or on another machine", path, node.PID)
			}
		}
		select {
		case err := <-exited:
			if exited = nil; err != nil {
				return folder.Node{}, err
			}
		case <-ctx.Done():
			return folder.Node{}, notReady(path)
		case <-time.After(pollInterval):
		}
	}
}

func notReady(path string) error {
	return hawser.Errorf(hawser.CodeUnavailable, "", "", "the node of the folder %s did not become ready; see %s", path, filepath.Join(path, logFile))
}

// isRunning reports whether a node holds the folder's lock. If none does, it removes the address
// file. It fails if a node runs whose lock this process cannot see.
func isRunning(ctx context.Context, path string) (bool, error) {
	lock, err := lockNode(path)
	if errors.Is(err, disk.ErrLocked) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	defer func() { _ = lock.Close() }()
	return false, whileClaimed(ctx, path, func() error {
		if err := os.Remove(filepath.Join(path, addressFile)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

// readAddress returns the node that has announced itself in the folder. It fails only if this user may
// not read the announcement, because waiting would not change that.
func readAddress(path string) (node folder.Node, found bool, _ error) {
	text, err := os.ReadFile(filepath.Join(path, addressFile))
	if errors.Is(err, fs.ErrPermission) && runtime.GOOS != "windows" { // Windows also denies access while a file is being deleted
		return node, false, err
	}
	found = err == nil && json.Unmarshal(text, &node) == nil
	return node, found, nil
}

// inherited lists the only environment variables that the node receives. The node outlives its first
// client and serves others, so it must keep neither the settings nor the secrets of that client.
var inherited = []string{"SYSTEMROOT", "TZ", "GOCOVERDIR"}

// start starts a node that shares no terminal, process group or open file with the client. When the
// node exits, the channel receives the error that the node has reported, or nil.
func start(path string, idle time.Duration) (<-chan error, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	var report bytes.Buffer
	cmd := exec.Command(self, folder.Command, "serve", "--idle", idle.String(), folder.Scheme+path) // the node outlives this process
	cmd.Stdout = &report
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return !slices.Contains(inherited, strings.ToUpper(name))
	})
	if cmd, err = startDetached(cmd); err != nil {
		return nil, err
	}
	exited := make(chan error, 1)
	go func() { // if the node keeps running, this goroutine runs until the process exits
		_ = cmd.Wait()
		var problem folder.Problem
		if json.Unmarshal(report.Bytes(), &problem) != nil {
			exited <- nil
			return
		}
		exited <- problem.Err()
	}()
	return exited, nil
}
