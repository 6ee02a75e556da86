// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: on every node, a dry run of a retention policy measures ages from the present time.
func TestRetention_DryRunUsesThePresentTime(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		nodes := simtest.StartCluster(t, 3)
		simtest.AwaitLevel(t, nodes.Client())
		_, err := nodes.Client().Agent("t").Save(t.Context(), []byte("state"))
		cmdtest.NoError(t, err)
		time.Sleep(20 * time.Second)
		for i := range nodes.Size() {
			conn, err := simtest.Conn(nodes.Endpoint(i), grpc.WithTransportCredentials(insecure.NewCredentials()))
			cmdtest.NoError(t, err)
			rules := wire.RulesToProto(hawser.Retention{KeepLast: 1, ExpireAfter: 15 * time.Second})
			resp, err := hawserv1.NewStateClient(conn).SetRetention(t.Context(), &hawserv1.SetRetentionRequest{Prefix: "t", Rules: rules, DryRun: true})
			cmdtest.NoError(t, errors.Join(err, conn.Close()))
			if resp.GetAgents() != 1 {
				t.Errorf("node %d would remove %d agents, want 1", i, resp.GetAgents())
			}
		}
	})
}
