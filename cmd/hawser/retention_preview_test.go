// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: on every node, a dry run of a retention policy measures ages from the present time.
func TestRetention_DryRunUsesThePresentTime(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		nodes := simtest.StartCluster(t, 3)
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

// Claim: the pages of a dry run add up.
func TestRetention_DryRunInPages(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const agents = 2100
		c := simtest.StartCluster(t, 1).Client()
		save := func(name string, times int) error {
			a := c.Agent(name)
			for range times {
				if _, err := a.Save(t.Context(), []byte("same")); err != nil {
					return err
				}
			}
			return nil
		}
		cmdtest.NoError(t, async.Each(agents, 100, func(i int) error { return save(fmt.Sprint("many/", i), 2) }))
		pages := 1
		got, err := c.SetRetention(t.Context(), "many", hawser.Retention{KeepLast: 1}, client.DryRun(), client.Counted(func(client.Pruning) { pages++ }))
		cmdtest.NoError(t, err)
		if got.Agents != agents || got.Versions != agents {
			t.Errorf("the dry run counts %d versions of %d agents, want %d of each", got.Versions, got.Agents, agents)
		}
		if pages < 2 {
			t.Errorf("the dry run took %d page, want several", pages)
		}
	})
}

// Claim: an explicit --timeout limits a dry run at a slow node that answers probes.
func TestRetention_DryRunObeysTheTimeout(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const timeout = 2 * time.Second
		cluster := fakecluster.Start(t, 1)
		cluster.SetFault(fakecluster.Hang)
		ctx := cmdutil.WithDial(t.Context(), func(cfg client.Config) (*client.Client, error) {
			cfg.DialOptions = append(cfg.DialOptions, cluster.DialOptions()...)
			return client.Dial(cfg)
		})
		words := []string{"hawser", "retention", "set", "--keep-last", "1", "--dry-run", "--endpoints", cluster.Endpoints()[0], "--timeout", timeout.String()}
		var stdout, stderr bytes.Buffer
		start := time.Now()
		code := run(ctx, words, strings.NewReader(""), &stdout, &stderr, cmdtest.NoEnv)
		if took := time.Since(start); code == cmdutil.ExitOK || took < timeout/2 || took > timeout {
			t.Errorf("code %d after %v of virtual time, want a timeout after %v: %s", code, took, timeout, &stderr)
		}
	})
}
