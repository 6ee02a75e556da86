// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// recoveryFile is the file, in the data directory, that requests a new administrator.
	recoveryFile = "administrator"
	// recoveryTokenTTL is the lifetime of a recovery token.
	recoveryTokenTTL = 24 * time.Hour
	// recoveryRetryInterval is the delay between attempts to submit the token to the leader.
	recoveryRetryInterval = 200 * time.Millisecond
)

// recoveryRequest is the content of recoveryFile. It holds the token's hash, never the token.
type recoveryRequest struct {
	ID       []byte `json:"id"`
	SHA256   []byte `json:"sha256"`
	Identity string `json:"identity"`
}

// RecoverToken creates a token for a new administrator and records its hash in the data directory
// dir. At its next start the node adds the token to the cluster, where it is valid for one day.
// This grants no new power: a user who can write to dir already has the cluster's data and secret.
// Errors match hawser.ErrInvalid or come from the file system.
func RecoverToken(dir, identity string) (token string, err error) {
	if err := auth.CheckIdentity(identity); err != nil {
		return "", err
	}
	if _, err := disk.OS.Stat(filepath.Join(dir, "node.json")); err != nil {
		return "", fmt.Errorf("%s is not the data directory of a node: %w", dir, err)
	}
	token = auth.NewToken()
	hash, _ := auth.HashToken(token)
	id := make([]byte, 8)
	_, _ = rand.Read(id) // documented never to fail
	text, err := json.Marshal(recoveryRequest{ID: id, SHA256: hash[:], Identity: identity})
	if err == nil {
		err = disk.WriteFile(disk.OS, filepath.Join(dir, recoveryFile), text)
	}
	return token, err
}

// hasRecoveryToken reports whether a recovery token is waiting to be submitted to the leader. The
// node is not ready while a token is waiting.
func (n *Node) hasRecoveryToken() bool {
	_, err := n.dir.FS().Stat(filepath.Join(n.dir.Path(), recoveryFile))
	return err == nil
}

// recoverAccess adds a token created by [RecoverToken] to the cluster, and then removes the request
// file.
func (n *Node) recoverAccess(ctx context.Context) {
	defer n.recovering.Store(false)
	path := filepath.Join(n.dir.Path(), recoveryFile)
	text, err := disk.ReadFile(n.dir.FS(), path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var r recoveryRequest
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		n.log.Error("failed to read the administrator recovery file; run \"hawser recover token\" again as the user that runs this node", "file", path, "error", err)
		return
	}
	n.log.Warn("ADMINISTRATOR RECOVERY: A USER WITH ACCESS TO THIS DATA DIRECTORY IS BECOMING AN ADMINISTRATOR", "identity", r.Identity, "file", path, "for", recoveryTokenTTL)
	for {
		err := n.submitRecoveryToken(ctx, r)
		if err == nil || hawser.CodeOf(err).Retry() == hawser.RetryNever {
			n.log.Warn("submitted the recovered administrator to the cluster", "identity", r.Identity, "error", err)
			if err := errors.Join(n.dir.FS().Remove(path), disk.SyncDir(n.dir.FS(), n.dir.Path())); err != nil {
				n.log.Error("failed to remove the administrator recovery file; remove it, or the next start repeats the recovery", "file", path, "error", err)
			}
			return
		}
		if !async.Sleep(ctx, recoveryRetryInterval) {
			return
		}
	}
}

// submitRecoveryToken asks the leader to create the token. The call is authenticated as coming from
// a node, so it needs no administrator token.
func (n *Node) submitRecoveryToken(ctx context.Context, r recoveryRequest) error {
	if err := n.checkJoined(); err != nil {
		return err
	}
	req := &hawserv1.CreateTokenRequest{Id: r.ID, Sha256: r.SHA256, Identity: r.Identity, Ttl: durationpb.New(recoveryTokenTTL), Admin: true}
	ctx, cancel := context.WithTimeout(ctx, n.readTimeout())
	defer cancel()
	leader := n.replica.Leader()
	if leader != "" {
		defer n.recovering.Store(false) // let the node become ready even if the leader rejects the token
	}
	if leader == n.id {
		_, err := n.service.CreateToken(ctx, req)
		return err
	}
	if leader == "" {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "recover access", Msg: "no leader is known"}
	}
	conn, err := n.port.Conn(leader)
	if err != nil {
		return err
	}
	_, err = hawserv1.NewAccessClient(conn).CreateToken(ctx, req)
	return wire.FromStatus(err)
}
