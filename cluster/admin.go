// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// adminTokenFile is the file, in the data directory, to which a node writes the first
	// administrator's token if it generates that token.
	adminTokenFile = "admin-token"
	// firstAdmin is the identity of the first administrator.
	firstAdmin = "admin"
	// bootstrapAccessInterval is the maximum interval at which a node of a new cluster checks whether
	// access control is on.
	bootstrapAccessInterval = 200 * time.Millisecond
	// bootstrapAccessWarnAfter is the time after which the node logs a failure to enable access
	// control. Failures are normal at first, while the nodes discover each other.
	bootstrapAccessWarnAfter = 10 * time.Second
)

// requireAccess makes the node of a new cluster refuse clients until access control is on, if the
// configuration calls for access control.
func (n *Node) requireAccess() {
	n.guard.Require(n.cfg.wantsAccess() && n.dir.Node().State().ClusterID.HasSafeDefaults())
}

// bootstrapAccess enables access control in a new cluster if the configuration requires it. The
// leader first waits until the initial administrator token is on its own disk. If access control
// stays off, bootstrapAccess logs a warning.
func (n *Node) bootstrapAccess(ctx context.Context) {
	select {
	case <-n.joined:
	case <-ctx.Done():
		return
	}
	isNew := n.dir.Node().State().ClusterID.HasSafeDefaults()
	if !n.cfg.isExposed() && (!isNew || !n.cfg.wantsAccess()) {
		return
	}
	waited, lastErr, start := false, "", time.Now()
	for pause := bootstrapAccessInterval / 32; ; pause = min(2*pause, bootstrapAccessInterval) {
		record, isUsed, err := n.currentAccess(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil: // the node has not reached the other members yet
		case record.Enforced:
			n.guard.Require(n.cfg.isExposed())
			n.logAdminToken(record, waited)
			return
		case !isNew:
			n.log.Warn("access control is off: anyone who can reach this node has full access",
				"client_addr", n.cfg.ClientAddr, "next", "hawser access enable --dry-run")
			return
		case isUsed && !n.cfg.isExposed():
			n.log.Warn("--admin-token-file is ignored: this cluster is already in use without access control", "next", "hawser access enable --dry-run")
			n.guard.Require(false)
			return
		case isUsed:
			n.log.Error("this node rejects all clients", "error", n.guard.CheckOn())
			return
		case n.Leads():
			if err := n.enforceAccess(ctx, record); err != nil && err.Error() != lastErr && ctx.Err() == nil && time.Since(start) > bootstrapAccessWarnAfter {
				lastErr = err.Error()
				n.log.Warn("failed to enable access control; clients are rejected until it is enabled", "error", err)
			}
		}
		waited = true
		if !async.Sleep(ctx, pause) {
			return
		}
	}
}

// currentAccess returns the latest tokens and rules, and reports whether anything has been saved in
// the cluster.
func (n *Node) currentAccess(ctx context.Context) (record *access.Record, isUsed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, n.readTimeout())
	defer cancel()
	if err := n.waitLinearizable(ctx); err != nil {
		return nil, false, err
	}
	view, err := n.machine.View()
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = view.Close() }() // closing a read-only view cannot lose data
	record, err = view.Access()
	return record, view.Info().Revision > 0, err
}

// enforceAccess first creates the first administrator, unless a token exists, and then enables
// access control. If enforceAccess is interrupted between these two steps, the next leader enables
// access control.
func (n *Node) enforceAccess(ctx context.Context, record *access.Record) error {
	ctx, cancel := context.WithTimeout(ctx, n.readTimeout())
	defer cancel()
	if err := n.checkJoined(); err != nil {
		return err
	}
	commands := []fsm.Command{&access.Enforce{On: true}}
	if len(record.Tokens) == 0 {
		token, err := n.adminToken()
		if err != nil {
			return err
		}
		hash, _ := auth.HashToken(token)
		commands = slices.Insert(commands, 0, fsm.Command(&access.AddToken{ID: access.TokenID(hash[:8]), Hash: hash, Identity: firstAdmin, Admin: true}))
	}
	for _, command := range commands {
		result, err := n.proposer.Submit(ctx, command)
		if err = errors.Join(err, result.Err); err != nil {
			return err
		}
	}
	return nil
}

// adminToken returns the token from Config.AdminTokenFile. Without that file, it returns a
// generated token, which it first writes to the data directory.
func (n *Node) adminToken() (string, error) {
	if n.cfg.AdminTokenFile != "" {
		return readAdminToken(disk.OS, n.cfg.AdminTokenFile)
	}
	path := filepath.Join(n.dir.Path(), adminTokenFile)
	token, err := readAdminToken(n.dir.FS(), path)
	if errors.Is(err, fs.ErrNotExist) {
		token = auth.NewToken()
		err = disk.WriteFile(n.dir.FS(), path, []byte(token+"\n"))
	}
	return token, err
}

// readAdminToken returns the token in the file at path. Errors never contain the file's content.
func readAdminToken(files disk.FS, path string) (string, error) {
	if err := config.CheckPath(path); err != nil {
		return "", fmt.Errorf("initial administrator token: %w", err)
	}
	text, err := disk.ReadFile(files, path)
	if err != nil {
		return "", fmt.Errorf("initial administrator token: %w; create one with \"hawser cluster prepare\"", err)
	}
	token, err := config.Token(string(text))
	if err != nil {
		return "", fmt.Errorf("initial administrator token: %s %w; create one with \"hawser cluster prepare\"", path, err)
	}
	if _, ok := auth.HashToken(token); !ok {
		return "", fmt.Errorf("initial administrator token: %s must contain exactly one complete Hawser token; create one with \"hawser cluster prepare\"", path)
	}
	return token, nil
}

// logAdminToken logs where the first administrator's token is, and removes a generated token that
// the cluster does not accept. isNew is true if access control was enabled while this node was
// running.
func (n *Node) logAdminToken(record *access.Record, isNew bool) {
	path := filepath.Join(n.dir.Path(), adminTokenFile)
	own, err := readAdminToken(n.dir.FS(), path)
	switch {
	case err == nil && isValidToken(record, own):
		n.log.Warn("access control is on; this file contains the initial administrator token: store the token safely, then delete the file",
			"file", path, "next", string(hawser.Suggest("hawser token create NAME", nil, "--token-file", path)))
	case err == nil: // the cluster adopted a token from another leader, or the token in this file was replaced
		if err := n.dir.FS().Remove(path); err != nil {
			n.log.Warn("the token in this file is not valid; the file can be deleted", "file", path, "error", err)
		}
	case n.cfg.AdminTokenFile != "":
		token, err := readAdminToken(disk.OS, n.cfg.AdminTokenFile)
		switch {
		case err != nil: // the token file is no longer needed
		case !isValidToken(record, token):
			n.log.Warn("the token in --admin-token-file is not valid in this cluster: the flag applies only when a cluster is bootstrapped", "file", n.cfg.AdminTokenFile)
		case isNew:
			n.log.Info("access control is on; the initial administrator token is the one in --admin-token-file", "file", n.cfg.AdminTokenFile)
		}
	case isNew:
		n.log.Info("access control is on; for the location of the initial administrator token, see the log of the node that enabled access control", "leader", n.replica.Leader())
	}
}

func isValidToken(record *access.Record, token string) bool {
	hash, _ := auth.HashToken(token)
	return slices.ContainsFunc(record.Tokens, func(t access.Token) bool { return t.Hash == hash })
}
