// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package guards

import (
	"context"
	"fmt"
	"slices"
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

// serveUntilEnd serves a prefix until the test ends.
func serveUntilEnd(t *testing.T, c *client.Client, prefix string, slots int, step agent.Step[int]) {
	t.Helper()
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		if err := agent.Serve(t.Context(), c, agent.Service[int]{Prefix: prefix, Concurrency: slots}, step); err != nil {
			t.Error(err)
		}
	})
}

// setTimers creates agents under a prefix whose timers are due.
func setTimers(t *testing.T, c *client.Client, prefix string, count int, labels map[string]string) {
	t.Helper()
	together(t, count, func(i int) error {
		name := fmt.Sprintf("%s/timer%d", prefix, i)
		_, err := client.SaveJSON(t.Context(), c.Agent(name), 0, client.Labels(labels), client.WakeAt(prefix, time.Now()))
		return err
	})
}

// Claim: a backlog of timers delays a message under its prefix. The message passes the backlog if the timers
// have a prefix of their own, or share a limit below the workers' slots.
func TestBacklog_ChatsPassTimers(t *testing.T) {
	const timers, slots = 200, 4
	limited := map[string]string{hawser.LabelLimit: "timers", hawser.LabelConcurrency: "3"}
	for name, test := range map[string]struct {
		prefix      string
		labels      map[string]string
		wantsToPass bool
	}{
		"one queue":  {prefix: "chat"},
		"own prefix": {prefix: "reminder", wantsToPass: true},
		"limit":      {prefix: "chat", labels: limited, wantsToPass: true},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c := simtest.Start(t)
				setTimers(t, c, test.prefix, timers, test.labels)
				var begun atomic.Int64
				begunBeforeChat := make(chan int64, 1)
				step := func(ctx context.Context, turn *agent.Turn[int]) error {
					if turn.Woke() {
						begun.Add(1)
						time.Sleep(100 * time.Millisecond)
						return nil
					}
					begunBeforeChat <- begun.Load()
					_, err := turn.Message(ctx)
					return err
				}
				serveUntilEnd(t, c, "chat", slots, step)
				serveUntilEnd(t, c, "reminder", slots, step)
				time.Sleep(time.Second)

				before := begun.Load()
				if _, err := c.Send(t.Context(), "chat/ada", nil, client.CreateRecipient()); err != nil {
					t.Fatal(err)
				}
				ahead := <-begunBeforeChat - before
				if hasPassed := ahead <= slots; hasPassed != test.wantsToPass {
					t.Errorf("the message waited for %d of %d timers", ahead, timers-before)
				}
			})
		})
	}
}

// Claim: chats and timers run beside as many half-full inboxes as there are slots.
func TestHalfFullInboxes_LetOtherAgentsRun(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const slots, timers, chats = 2, 4, 4
		const surplus = 2000 // messages above half of an inbox
		c := simtest.Start(t)
		setTimers(t, c, "crew", timers, nil)
		together(t, chats, func(i int) error {
			_, err := c.Send(t.Context(), fmt.Sprint("crew/chat", i), []byte("chat"), client.CreateRecipient())
			return err
		})
		together(t, slots, func(i int) error {
			send := client.Emit(fmt.Sprint("crew/hub", i), nil, client.CreateRecipient())
			filler := c.Agent(fmt.Sprint("filler", i))
			for range (hawser.MaxInbox/2 + surplus) / hawser.MaxEmitted {
				if _, err := filler.Save(t.Context(), nil, slices.Repeat([]client.SaveOption{send}, hawser.MaxEmitted)...); err != nil {
					return err
				}
			}
			return nil
		})

		var drained atomic.Int64
		ran := make(chan struct{}, timers+chats)
		serveUntilEnd(t, c, "crew", slots, func(ctx context.Context, turn *agent.Turn[int]) error {
			if turn.Woke() {
				ran <- struct{}{}
				return nil
			}
			m, err := turn.Message(ctx)
			if err != nil {
				return err
			}
			if len(m.Payload) > 0 {
				ran <- struct{}{}
				return nil
			}
			drained.Add(1)
			time.Sleep(time.Millisecond)
			return nil
		})
		for range timers + chats {
			<-ran
		}
		if got := drained.Load(); got >= surplus {
			t.Errorf("the other agents ran after %d messages of the half-full inboxes, want fewer than %d", got, surplus)
		}
	})
}
