// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: every grant reports the agent's quarantine, also for a name whose record has a hashed name, and
// a quarantined agent can still be claimed.
func TestQuarantine_InGrants(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		ctx := t.Context()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"crew/a", "crew/" + strings.Repeat("x", hawser.MaxAgentName-5)} {
			_, err := c.Agent(name).Save(ctx, nil, client.WakeAt("crew", time.Time{}))
			must(err)
			expect := func(when string, want bool) {
				t.Helper()
				claim, err := c.Agent(name).Claim(ctx)
				must(err)
				must(claim.Release(ctx))
				if got := claim.MayBeQuarantined(); got != want {
					t.Errorf("%s: the claim reports %t, want %t", when, got, want)
				}
				due, err := c.ClaimDue(ctx, client.DueRequest{Prefix: "crew", Max: 1, Wait: time.Minute})
				must(err)
				must(due[0].Release(ctx))
				if got := due[0].MayBeQuarantined(); got != want {
					t.Errorf("%s: the due claim reports %t, want %t", when, got, want)
				}
			}
			expect("without a record", false)
			must(agent.Quarantine(ctx, c, name, "ann", "spends too much"))
			expect("in quarantine", true)
			must(agent.Unquarantine(ctx, c, name, "ann", "fixed"))
			expect("after the quarantine", false)
			_, err = c.Agent(agent.RecordName(name)).Save(ctx, []byte(`{"quarantined":true}`), client.Overwrite(), client.Label("action", "restart"))
			must(err)
			expect("with a record of the oldest clients", true)
			must(c.Agent(name).Delete(ctx, client.Overwrite(), client.Force()))
		}
	})
}

// Claim: a pool does not restart an agent that was quarantined after the grant.
func TestQuarantine_StopsRestartsInAPool(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		if _, err := c.Agent("crew/a").Save(t.Context(), []byte("0")); err != nil {
			t.Fatal(err)
		}
		var steps atomic.Int32
		step := func(ctx context.Context, _ *agent.Turn[int]) error {
			steps.Add(1)
			return errors.Join(errors.New("crash"), agent.Quarantine(ctx, c, "crew/a", "ann", "crashes"))
		}
		silent := slog.New(slog.DiscardHandler)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		err := agent.RunPool(ctx, c, agent.Pool[int]{Prefix: "crew", Logger: silent, New: func(string) (agent.Config[int], agent.Step[int]) {
			return agent.Config[int]{Logger: silent}, step
		}})
		if err != nil {
			t.Fatal(err)
		}
		if got := steps.Load(); got != 1 {
			t.Errorf("the agent ran %d steps, want 1", got)
		}
	})
}
