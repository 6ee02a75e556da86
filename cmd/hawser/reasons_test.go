// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the client reports why real nodes reject its calls.
func TestReasons(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	program, dir := cmdtest.Program(t), t.TempDir()
	plan, err := localcluster.PlanFree(dir, 3)
	cmdtest.NoError(t, err)
	newCluster := func(secret string, args ...string) *localcluster.Cluster {
		file := filepath.Join(t.TempDir(), "secret")
		cmdtest.NoError(t, os.WriteFile(file, []byte(secret), 0o600))
		nodes := localcluster.NewCluster(localcluster.Config{Path: program, Nodes: plan, SecretFile: file, Args: args})
		t.Cleanup(func() { _ = nodes.KillAll() })
		return nodes
	}
	c, err := client.Dial(client.Config{Endpoints: []string{plan[0].Client}})
	cmdtest.NoError(t, err)
	defer c.Close()
	await := func(want hawser.Reason, call func(context.Context) error) {
		t.Helper()
		for start := time.Now(); ; time.Sleep(time.Millisecond) {
			ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second) // longer than a node searches for the leader
			err := call(ctx)
			cancel()
			if hawser.ReasonOf(err) == want {
				return
			}
			if err == nil { // the inbox is still filling
				start = time.Now()
			}
			if time.Since(start) > 3*time.Minute {
				t.Fatalf("the error has the reason %q, want %q: %v", hawser.ReasonOf(err), want, err)
			}
		}
	}
	status := func(ctx context.Context) error {
		s, err := c.Cluster().Status(ctx)
		return &hawser.Error{Reason: s.ReasonCode, Msg: s.Reason, Err: err}
	}
	read := func(ctx context.Context) error {
		_, err := c.Txn(ctx, "missing")
		return err
	}
	send := func(ctx context.Context) error {
		_, err := c.Send(ctx, "a", make([]byte, hawser.MaxMessage), client.CreateRecipient())
		return err
	}

	secret := peer.NewSecret()
	waiting, foreign, nodes := newCluster(secret, "--await-archive"), newCluster(peer.NewSecret()), newCluster(secret)
	cmdtest.NoError(t, waiting.Start(0))
	await(hawser.ReasonNotInCluster, status)
	cmdtest.NoError(t, foreign.Start(1))
	await(hawser.ReasonSecretDiffers, status)
	cmdtest.NoError(t, foreign.KillAll())
	await(hawser.ReasonNotInCluster, read)
	cmdtest.NoError(t, waiting.Start(1))
	cmdtest.NoError(t, waiting.Start(2))
	await(hawser.ReasonAwaitsArchive, send)
	cmdtest.NoError(t, waiting.KillAll())
	cmdtest.NoError(t, nodes.StartAll())
	await(hawser.ReasonUnknownTxn, read)
	await(hawser.ReasonInboxFull, send)
	cmdtest.NoError(t, nodes.Process(1).Kill())
	cmdtest.NoError(t, nodes.Process(2).Kill())
	await(hawser.ReasonNoLeader, read)
}
