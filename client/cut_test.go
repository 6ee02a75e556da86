// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a reader that is past a message gets it again as soon as a rollback returns it.
func TestInbox_RollbackToCut(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		a := c.Agent("a")
		must[hawser.Version](t)(a.Save(t.Context(), nil, client.Emit("a", []byte("order"))))
		must[hawser.Cut](t)(c.Cut(t.Context(), "k", client.CutAgents("a")))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		deliveries := 0
		for m, err := range a.Inbox(ctx) {
			if deliveries++; err != nil || m.Number != aged.Message(1) {
				t.Fatalf("delivery %d: %+v, %v", deliveries, m, err)
			}
			if deliveries == 3 {
				return
			}
			must[hawser.Version](t)(a.Save(ctx, nil, client.Overwrite(), client.Consume(aged.Message(1))))
			must[hawser.RollbackReport](t)(c.RollbackTo(ctx, "k"))
		}
		t.Errorf("the inbox ended after %d deliveries", deliveries)
	})
}
