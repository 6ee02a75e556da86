// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package eino_test

import (
	"errors"
	"testing"

	"github.com/hawserdb/hawser/client/erasure"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/activity"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/sdk/eino"
)

// Claim: below any prefix, a checkpoint is listed as a conversation, an undelete brings it back, and an
// erasure leaves no agent.
func TestContract(t *testing.T) {
	ctx, c := t.Context(), hawsertest.Start(t)
	for _, prefix := range []string{eino.DefaultPrefix, "acme/eu"} {
		store, name := eino.Store{Client: c, Prefix: prefix}, prefix+"/t"
		if err := errors.Join(store.Set(ctx, "t", []byte("marker")), store.Delete(ctx, "t")); err != nil {
			t.Fatal(err)
		}
		if u, err := thread.Undelete(ctx, c, c.Agent(name), false); err != nil || activity.ConversationOf(u.Head) != name {
			t.Errorf("the undelete returns %+v, %v", u, err)
		}
		if got, _, err := store.Get(ctx, "t"); string(got) != "marker" {
			t.Errorf("after the undelete, Get returns %q, %v", got, err)
		}
		if report, err := erasure.Erase(ctx, c, name); err != nil || len(report.Warnings) > 0 {
			t.Errorf("the erasure returns %+v, %v", report, err)
		}
		for a, err := range c.Agents(ctx, "") {
			t.Errorf("the erasure has left %s: %v", a.ID, err)
		}
		for a, err := range c.DeletedAgents(ctx, "") {
			t.Errorf("the erasure has left the deleted agent %s: %v", a.ID, err)
		}
	}
}
