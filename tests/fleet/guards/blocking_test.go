// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package guards

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a recipient drains its full inbox while eight senders on its client are blocked, so that none of
// them times out.
func TestBlockedSenders_LetTheRecipientSave(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const senders = 8
		c := simtest.Start(t)
		if _, err := c.Agent("recipient").Save(t.Context(), []byte("0")); err != nil {
			t.Fatal(err)
		}
		send := func() error {
			_, err := c.Send(t.Context(), "recipient", make([]byte, hawser.MaxMessage))
			return err
		}
		messages := 0
		for err := send(); !errors.Is(err, hawser.ErrOverloaded); err = send() {
			if err != nil {
				t.Fatal(err)
			}
			messages++
		}

		var returned atomic.Int64
		var blocked sync.WaitGroup
		defer blocked.Wait()
		blocked.Go(func() {
			together(t, senders, func(int) error {
				defer returned.Add(1)
				return send()
			})
		})
		time.Sleep(3 * time.Second)
		if n := returned.Load(); n != 0 {
			t.Fatalf("%d sends to the full inbox have returned, want 0", n)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		received := 0
		err := agent.Run(ctx, c, agent.Config[int]{Name: "recipient", Every: 10}, func(ctx context.Context, turn *agent.Turn[int]) error {
			if received == messages+senders {
				return agent.Done
			}
			if _, err := turn.Message(ctx); err != nil {
				return err
			}
			received++
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if received != messages+senders {
			t.Errorf("%d messages were received, want %d", received, messages+senders)
		}
	})
}

// Claim: a stale read succeeds without a quorum, and does not wait for the saves that its client retries.
func TestRetriedSaves_LetStaleReadsPass(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const saves = 50
		d := deploy(t, setting{}, 0)
		c := d.newProcess().client
		if _, err := c.Agent("saved").Save(t.Context(), []byte("1")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		follower := d.follower(0)
		d.cluster.KillLeader()
		d.cluster.Kill(follower)

		var retrying sync.WaitGroup
		defer retrying.Wait()
		for i := range saves {
			retrying.Go(func() {
				if _, err := c.Agent(nameOf(i)).Save(t.Context(), []byte("1"), client.ExpectVersion(0)); err == nil {
					t.Error("a save has succeeded without a quorum")
				}
			})
		}
		for second := range 8 {
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := c.Agent("saved").Restore(ctx, client.Stale())
			cancel()
			if err != nil {
				t.Errorf("the stale read after %d s: %v", second+1, err)
			}
		}
	})
}
