// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a pool without the role for its members' locks suggests the one rule with which it works.
func TestRunPool_SuggestsTheMissingRule(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const suggestion = "hawser access grant workers write pool/crew"
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		dial := func(token string, _ client.AccessToken, err error) *client.Client {
			check(err)
			c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, Token: token})
			check(err)
			t.Cleanup(func() { _ = c.Close() })
			return c
		}
		access := dial(cluster.Client().Access().CreateAdminToken(t.Context(), "root", 0)).Access()
		member := dial(access.CreateToken(t.Context(), "workers", 0))
		grant := func(role, prefix string) {
			check(access.Grant(t.Context(), client.AccessRule{Identity: "workers", Role: role, Namespace: hawser.DefaultNamespace, Prefix: prefix}))
		}
		grant("write", "crew")
		check(access.Enforce(t.Context(), true))
		_, err := member.Agent("crew/a").Save(t.Context(), []byte("{}"))
		check(err)

		warnings, starts := lineCounter{text: suggestion + `"`}, 0
		runPool := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			return agent.RunPool(ctx, member, agent.Pool[tally]{Prefix: "crew", Logger: warnings.logger(), New: func(string) (agent.Config[tally], agent.Step[tally]) {
				starts++
				return agent.Config[tally]{}, awaitMessage
			}})
		}
		err = runPool()
		if !errors.Is(err, hawser.ErrPermissionDenied) {
			t.Fatalf("without a role: got %v, want a denial", err)
		}
		if !strings.HasSuffix(err.Error(), suggestion) {
			t.Errorf("without a role: got %v, want the suggestion %q", err, suggestion)
		}

		grant("read", "pool/crew")
		warnings.count.Store(0)
		check(runPool())
		if warnings.count.Load() == 0 {
			t.Errorf("with the role read: no warning suggests %q", suggestion)
		}

		grant("write", "pool/crew")
		check(runPool())
		if starts != 1 {
			t.Errorf("with the suggested rule: %d starts, want 1", starts)
		}
	})
}
