// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// countWarnings runs two steps of an agent that may ask the agents a and b, which return each question
// after a second. It returns the number of warnings.
func countWarnings(t *testing.T, step agent.Step[tally]) (count int) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		saveFirst(t, c, "a", "b", "asker")
		for _, name := range []string{"a", "b"} {
			cfg, _ := config(name)
			start(t, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
				q, err := turn.Message(ctx)
				time.Sleep(time.Second)
				turn.Answer(q, q.Payload)
				return err
			})
		}
		var log logLines
		err := agent.Run(t.Context(), c, agent.Config[tally]{Name: "asker", Logger: log.logger()}, func(ctx context.Context, turn *agent.Turn[tally]) error {
			if turn.State.N == 2 {
				return agent.Done
			}
			turn.State.N++
			return step(ctx, turn)
		})
		if err != nil {
			t.Fatal(err)
		}
		count = len(log.matches(`(WARN)`))
	})
	return count
}

// Claim: equal questions in flight each get their own answer, and a repeated step gets the same answers.
func TestTurn_AsksEqualQuestionsSeparately(t *testing.T) {
	var attempts [][]uint64
	countWarnings(t, func(ctx context.Context, turn *agent.Turn[tally]) error {
		numbers := make([]uint64, 3)
		errs := make([]error, len(numbers))
		var calls sync.WaitGroup
		for i := range numbers {
			calls.Go(func() {
				answer, err := turn.Ask(ctx, "a", []byte("refund"))
				numbers[i], errs[i] = answer.Number, err
			})
		}
		calls.Wait()
		slices.Sort(numbers)
		attempts = append(attempts, slices.Compact(numbers))
		if len(attempts) == 1 {
			return hawser.ErrUnavailable
		}
		return errors.Join(errs...)
	})
	if len(attempts[0]) != 3 {
		t.Errorf("three questions got the answers %v, want three different ones", attempts[0])
	}
	if !slices.Equal(attempts[0], attempts[1]) {
		t.Errorf("the repeat got the answers %v, want %v", attempts[1], attempts[0])
	}
}

// Claim: a question may be repeated after its timeout or its answer without a warning.
func TestTurn_RepeatsAQuestionSilently(t *testing.T) {
	got := countWarnings(t, func(ctx context.Context, turn *agent.Turn[tally]) error {
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		if _, err := turn.Ask(short, "a", nil); err == nil {
			return errors.New("the answer has preceded the timeout")
		}
		_, resumed := turn.Ask(ctx, "a", nil)
		_, repeated := turn.Ask(ctx, "a", nil)
		return errors.Join(resumed, repeated)
	})
	if got != 0 {
		t.Errorf("got %d warnings, want none", got)
	}
}
