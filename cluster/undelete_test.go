// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// Claim: a deleted agent can be restored unchanged and used again, unless it was deleted
// permanently. If a new agent has taken the name, the restored versions come before the versions of
// the new agent.
func TestUndelete(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1).Client()
	ctx := t.Context()
	a := c.Agent("a")
	for i := range 70 { // save more versions than the cluster remembers for deduplicating retries
		if _, err := a.Save(ctx, fmt.Append(nil, "state ", i)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.Pin(ctx, aged.Version(3)); err != nil {
		t.Fatal(err)
	}
	if err := a.Delete(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Agent("a").Restore(ctx); !errors.Is(err, hawser.ErrNotFound) {
		t.Fatalf("restored while it was deleted: %v", err)
	}
	for range 2 { // a second Undelete returns the same version
		if v, err := a.Undelete(ctx); err != nil || v.Number != aged.Version(70) {
			t.Fatalf("%+v %v", v, err)
		}
	}
	for number, want := range map[uint64]string{1: "state 0", 3: "state 2", 70: "state 69"} {
		if got, err := c.Agent("a").Restore(ctx, client.AtVersion(aged.Version(number))); err != nil || string(got.State) != want || got.Version.Pinned != (number == 3) {
			t.Errorf("version %d: %q %v", number, got.State, err)
		}
	}
	if v, err := a.Save(ctx, []byte("goes on")); err != nil || v.Number != aged.Version(72) { // the deletion used version number 71
		t.Errorf("%+v %v", v, err)
	}

	if err := a.Delete(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Agent("a").Save(ctx, []byte("another one")); err != nil {
		t.Fatal(err)
	}
	if v, err := a.Undelete(ctx); err != nil || v.Number != aged.Version(74) {
		t.Errorf("the new agent has lost its head: %+v %v", v, err)
	}
	if got, err := c.Agent("a").Restore(ctx, client.AtVersion(aged.Version(72))); err != nil || string(got.State) != "goes on" {
		t.Errorf("the last version before the delete: %q %v", got.State, err)
	}
	if err := c.Agent("a").Delete(ctx); err != nil {
		t.Fatal(err)
	}
	for range 2 { // purging works on a deleted agent, and also on one that can no longer be restored
		if err := c.Agent("a").Delete(ctx, client.Purge()); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.Undelete(ctx); !errors.Is(err, hawser.ErrNotFound) {
		t.Errorf("brought back after a purge: %v", err)
	}
}
