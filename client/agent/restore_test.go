// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"errors"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: Run starts with a new state if a message has created the agent, also after a rollback to that
// version or a delete. It refuses an empty save that has replaced a state.
func TestRun_EmptyVersion(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		ctx, c := t.Context(), simtest.StartCluster(t, 1, simtest.InMemory).Client()
		check := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		cfg, _ := config("a")
		run := func() error { return agent.Run(ctx, c, cfg, upTo(2)) }

		check(c.Send(ctx, "a", nil, client.CreateRecipient()))
		check(nil, run())
		check(c.Agent("a").Rollback(ctx, aged.Version(1), client.Overwrite(), client.Force()))
		check(nil, run())

		check(c.Agent("a").Save(ctx, nil, client.Overwrite(), client.Force()))
		err := run()
		if _, ok := errors.AsType[*agent.SchemaError](err); !ok {
			t.Errorf("after an empty save, Run returned %v, want a SchemaError", err)
		}

		check(nil, c.Agent("a").Delete(ctx, client.Overwrite(), client.Force()))
		check(c.Send(ctx, "a", nil, client.CreateRecipient()))
		check(nil, run())
	})
}
