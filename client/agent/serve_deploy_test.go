// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: unknown fields survive steps and saves within a step, until a migration removes them.
func TestServe_KeepsUnknownFields(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		if _, err := c.Agent("chat/a").Save(t.Context(), []byte(`{"N":1,"Paid":true}`)); err != nil {
			t.Fatal(err)
		}
		remove := func(data []byte) ([]byte, error) { return bytes.Replace(data, []byte(`,"Paid":true`), nil, 1), nil }
		for _, build := range []struct {
			cfg  agent.Config[tally]
			want string
		}{
			{agent.Config[tally]{}, `{"N":1,"Heard":["a","b"],"Paid":true}`},
			{agent.Config[tally]{Schema: "2", Migrations: []agent.Migration{{To: "2", Migrate: remove}}}, `{"N":1,"Heard":["a","b","a","b"]}`},
		} {
			post(t, c, "chat/a", "a", "b")
			stop := serve(t, c, agent.Service[tally]{Config: build.cfg}, func(ctx context.Context, t *agent.Turn[tally]) error {
				_, err := t.Save(ctx)
				return errors.Join(err, hear(ctx, t))
			})
			time.Sleep(5 * time.Second)
			stop()
			if got, err := c.Agent("chat/a").Restore(t.Context()); err != nil || string(got.State) != build.want {
				t.Fatalf("got %s, %v; want %s", got.State, err, build.want)
			}
		}
	})
}

// Claim: neither Run nor Serve rolls back a state that does not decode, or that has unknown fields
// and fails the check.
func TestServe_LeavesForeignStates(t *testing.T) {
	for _, foreign := range []string{`{"N":"many"}`, `{"N":-1,"Refund":true}`, `no JSON`} {
		simtest.Run(t, func(t *testing.T) {
			c := simtest.Start(t)
			a := c.Agent("chat/a")
			for _, state := range []string{`{"N":1}`, foreign} {
				if _, err := a.Save(t.Context(), []byte(state)); err != nil {
					t.Fatal(err)
				}
			}
			check := func(s *tally) error {
				if s.N < 0 {
					return errors.New("negative")
				}
				return nil
			}
			cfg, _ := config("chat/a", func(c *agent.Config[tally]) { c.Check = check })
			err := agent.Run(t.Context(), c, cfg, upTo(3))
			if _, ok := errors.AsType[*agent.SchemaError](err); !ok {
				t.Errorf("%s: Run returned %v", foreign, err)
			}
			post(t, c, "chat/a", "hello")
			serve(t, c, agent.Service[tally]{Config: agent.Config[tally]{Check: check}}, hear)
			time.Sleep(10 * time.Second)
			if got, err := a.Show(t.Context()); err != nil || got.Head != aged.Version(2) {
				t.Errorf("%s: %+v, %v", foreign, got, err)
			}
		})
	}
}
