// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a quarantine and its reason last until the quarantine is lifted, even if a supervisor
// later records a decision that it made before the quarantine.
func TestQuarantine_Lasts(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		ctx := t.Context()
		if err := agent.Quarantine(ctx, c, "a", "ann", "spends too much"); err != nil {
			t.Fatal(err)
		}
		if _, err := agent.WriteRecord(ctx, c, "a", agent.Record{Last: agent.Decision{Action: "restart", Outcome: "recovered"}}); err != nil {
			t.Fatal(err)
		}
		var quarantined *agent.QuarantinedError
		if err := agent.Allowed(ctx, c, "a"); !errors.As(err, &quarantined) || quarantined.Record.Reason != "spends too much" || quarantined.Record.Last.Action != "restart" {
			t.Fatalf("allowed: %v", err)
		}
		if err := agent.Unquarantine(ctx, c, "a", "ann", "has a budget now"); err != nil {
			t.Fatal(err)
		}
		if err := agent.Allowed(ctx, c, "a"); err != nil {
			t.Errorf("released: %v", err)
		}
		if err := agent.Unquarantine(ctx, c, "a", "ann", "again"); !errors.Is(err, hawser.ErrRefused) {
			t.Errorf("released twice: %v", err)
		}
		if list, err := agent.Records(ctx, c, "a", 10); err != nil || len(list) != 3 {
			t.Errorf("records %+v, %v", list, err)
		}
	})
}

// Claim: an agent with the longest valid name can run and be quarantined like any other.
func TestRun_LongestName(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		ctx := t.Context()
		name := strings.Repeat("ü", hawser.MaxAgentName/2)
		cfg, _ := config(name)
		if err := agent.Run(ctx, c, cfg, func(context.Context, *agent.Turn[tally]) error { return agent.Done }); err != nil {
			t.Fatal(err)
		}
		if err := agent.Quarantine(ctx, c, name, "ann", "spends too much"); err != nil {
			t.Fatal(err)
		}
		var quarantined *agent.QuarantinedError
		if err := agent.Run(ctx, c, cfg, func(context.Context, *agent.Turn[tally]) error { return agent.Done }); !errors.As(err, &quarantined) {
			t.Errorf("in quarantine it ran: %v", err)
		}
	})
}
