// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: after an outage, the wake time is handled between the earlier and the later messages, also
// with several pages of messages, and if a step takes several messages, or all that it can get.
func TestServe_OrdersMessagesAndWakeTime(t *testing.T) {
	for _, tt := range []struct{ early, perStep int }{{0, 1}, {1, 1}, {2, 7}, {100, 1}, {130, 7}, {130, 200}} {
		simtest.Run(t, func(t *testing.T) {
			c := simtest.Start(t)
			stop := serve(t, c, agent.Service[tally]{}, func(ctx context.Context, t *agent.Turn[tally]) error {
				t.SleepFor(10 * time.Second)
				_, err := t.Message(ctx)
				return err
			})
			post(t, c, "chat/a", "sleep")
			time.Sleep(time.Second)
			stop()
			early := slices.Repeat([]string{"early"}, tt.early)
			post(t, c, "chat/a", early...)
			time.Sleep(10 * time.Second)
			post(t, c, "chat/a", "late")
			serve(t, c, agent.Service[tally]{}, func(ctx context.Context, t *agent.Turn[tally]) error {
				if t.Woke() {
					t.State.Heard = append(t.State.Heard, "woke")
					return nil
				}
				for range tt.perStep {
					if err := hear(ctx, t); err != nil && !errors.Is(err, agent.ErrNoMessage) {
						return err
					}
				}
				return nil
			})
			time.Sleep(5 * time.Second)
			expectIdle(t, c, "chat/a", 0, append(early, "woke", "late")...)
		})
	}
}

// Claim: a worker with one slot runs the agent for whose answers its other steps wait.
func TestServe_QuestionsLeaveTheirSlots(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		if _, err := c.Agent("chat/teacher").Save(t.Context(), []byte("{}")); err != nil {
			t.Fatal(err)
		}
		for i := range 5 {
			post(t, c, fmt.Sprint("chat/", i), fmt.Sprint(i))
		}
		serve(t, c, agent.Service[tally]{Concurrency: 1}, func(ctx context.Context, t *agent.Turn[tally]) error {
			m, err := t.Message(ctx)
			if err != nil {
				return err
			}
			if m.Agent.Name == "chat/teacher" {
				t.Answer(m, m.Payload)
				return nil
			}
			answer, err := t.Ask(ctx, "chat/teacher", m.Payload)
			t.State.Heard = append(t.State.Heard, string(answer.Payload))
			return err
		})
		time.Sleep(5 * time.Second)
		for i := range 5 {
			expectIdle(t, c, fmt.Sprint("chat/", i), 0, fmt.Sprint(i))
		}
	})
}
