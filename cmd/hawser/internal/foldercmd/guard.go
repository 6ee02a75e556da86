// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/exclusive"
)

// guard ends the process when its node is no longer alone with the folder's files.
type guard struct {
	// files is the file system that the node must use.
	files *exclusive.FS
	claim *claim
	data  fs.FileInfo
	log   *slog.Logger

	cancel context.CancelFunc
	tasks  sync.WaitGroup
}

// startGuard claims the folder in dir, which messages call path, and sends heartbeats until close.
func startGuard(ctx context.Context, dir *os.Root, path string, log *slog.Logger) (*guard, error) {
	data, err := dir.Lstat(dataDir)
	if err != nil {
		return nil, err
	}
	c, err := claimFolder(ctx, dir, path)
	if err != nil {
		return nil, err
	}
	g := &guard{claim: c, data: data, log: log}
	g.files = exclusive.New(disk.OS, g.checkOwner, g.exit)
	ctx, g.cancel = context.WithCancel(context.WithoutCancel(ctx)) // the node still writes while it shuts down
	g.tasks.Go(func() {
		async.Every(ctx, heartbeatInterval, func() {
			g.check()
			if err := c.heartbeat(); errors.Is(err, exclusive.ErrReplaced) {
				g.exit(err)
			} else if err != nil {
				log.Warn("cannot write the folder's heartbeat", "error", err)
			}
		})
	})
	return g, nil
}

// checkOwner also checks the data directory, because the node's relative paths follow it if it is moved.
func (g *guard) checkOwner() error {
	if err := g.claim.check(); err != nil {
		return err
	}
	return checkSame(g.claim.dir, dataDir, g.data)
}

// check returns only if the node's files are in place.
func (g *guard) check() { _ = g.files.Check() }

// exit ends the process as a crash would. A shutdown would flush the engine into foreign files.
func (g *guard) exit(reason error) {
	err := g.claim.abandon(reason)
	g.log.Error("the node stops, because its files were replaced or another node has taken the folder", "error", errors.Join(reason, err))
	os.Exit(halt.Directory.ExitCode())
}

// close stops the heartbeats and releases the folder. Call it after the node has closed.
func (g *guard) close() {
	g.cancel()
	g.tasks.Wait()
	if err := g.claim.release(); err != nil {
		g.log.Warn("cannot remove the folder's owner file", "error", err)
	}
}
