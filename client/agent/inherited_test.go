// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: under "hawser agent run", a program that uses the value of HAWSER_AGENT as an agent name
// gets the command's agent. This holds for saves and for Run, which uses the command's claim. Other
// agent names are unaffected.
func TestRun_UnderAgentRun(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		parent := cluster.Client()
		claim, err := parent.Agent("a").Claim(t.Context(), client.TTL(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		t.Setenv("HAWSER_AGENT", "default/a")
		t.Setenv("HAWSER_FENCE", strconv.FormatUint(claim.Fence().Token, 10))
		c := dial(t, cluster)
		if _, err := c.Agent("default/a").Save(t.Context(), []byte(`{"N":1}`)); err != nil {
			t.Fatal(err)
		}
		cfg, _ := config("default/a")
		if err := agent.Run(t.Context(), c, cfg, upTo(3)); err != nil {
			t.Fatal(err)
		}
		if state, v := head(t, parent, "a"); state.N != 3 || v.Number != aged.Version(4) || ownerOf(t, parent, "a") != parent.Instance() {
			t.Errorf("%+v in version %d, owned by %q", state, v.Number, ownerOf(t, parent, "a"))
		}
		if _, err := parent.Agent("default/a").Restore(t.Context()); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("the agent with the variable's name: %v", err)
		}
		if _, err := c.Agent("b").Save(t.Context(), []byte("{}"), client.Emit("default/a", nil)); err != nil {
			t.Errorf("a message with a save: %v", err)
		}
		own, err := c.Agent("default/a").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := own.Questions().Ask(t.Context(), "default/a", nil); !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("a question to itself: %v", err)
		}
		if name := c.Agent("default/b").ID().Name; name != "default/b" {
			t.Errorf("another name became %q", name)
		}
	})
}
