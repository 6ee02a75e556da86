// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: if a client's endpoints include a node of another cluster, the client does not use that
// cluster during an outage of its own. It switches only after an archive of its own cluster is
// restored into the other cluster with --continues.
func TestIdentity_TwoClustersInOneList(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	own, other, drill := cmdtest.StartCluster(t, 3), cmdtest.StartCluster(t, 1), cmdtest.StartCluster(t, 1)
	var log bytes.Buffer
	endpoints := append(append(own.Endpoints(), other.Endpoints()...), drill.Endpoints()...)
	c, err := client.Dial(client.Config{Endpoints: endpoints, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	a := c.Agent("planner")
	if _, err := a.Save(t.Context(), []byte("step 41")); err != nil {
		t.Fatal(err)
	}
	archive := filepath.Join(t.TempDir(), "all.hawser")
	own.Want(t, cmdutil.ExitOK, "", "snapshot", "save", archive, "--all-namespaces")
	if err := own.KillAll(); err != nil {
		t.Fatal(err)
	}
	awaitRefusal := func() {
		t.Helper()
		for limit := 3 * time.Second; ; limit *= 3 { // raise the timeout until it is long enough for the client to try all endpoints
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			_, err := c.Agent("planner").Restore(ctx)
			cancel()
			isRefused := err != nil && !errors.Is(err, hawser.ErrNotFound)
			if isRefused && strings.Contains(err.Error(), other.Endpoints()[0]) {
				return
			}
			if !isRefused || limit > 30*time.Second {
				t.Fatalf("restored from another cluster, or not told of it: %v", err)
			}
		}
	}
	awaitRefusal()
	if got := drill.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", archive); !strings.Contains(got.Stderr, "--continues archive") {
		t.Errorf("nothing is said of the clients: %q", got.Stderr)
	}
	awaitRefusal()
	other.Want(t, cmdutil.ExitUsage, "", "snapshot", "restore", archive, "--continues", "planner")
	other.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", archive, "--continues", "archive") // the other cluster is still unused
	other.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", archive, "--continues", "archive")
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	cp, err := a.Restore(ctx)
	if err != nil || string(cp.State) != "step 41" {
		t.Fatalf("after the restore: %q, %v", cp.State, err)
	}
	if v, err := a.Save(ctx, []byte("step 42")); err != nil || v.Number != 2 {
		t.Errorf("version %d, %v", v.Number, err)
	}
	if n := strings.Count(log.String(), "another cluster"); n == 0 {
		t.Error("the log does not name the foreign addresses")
	}
}
