// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"sync"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
)

type wallet struct{ Credits int }

// Two agents change atomically. Each checks its own state and votes.
func ExampleParticipant() {
	endpoint, stop := hawsertest.StartExample()
	defer stop()
	c, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	var agents sync.WaitGroup
	defer agents.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for _, name := range []string{"alice", "bob"} {
		cfg := agent.Config[wallet]{Name: name, Failover: true}
		cfg.Participant.Prepare = func(_ context.Context, w *wallet, req client.TxnRequest) (*wallet, error) {
			amount, err := client.DecodeJSON[int](req.Payload)
			if w.Credits += amount; w.Credits < 0 {
				return nil, client.VoteNo("no funds")
			}
			return w, err // w becomes the agent's state if all participants vote yes
		}
		if _, err := client.SaveJSON(ctx, c.Agent(name), wallet{Credits: 100}); err != nil {
			panic(err)
		}
		agents.Go(func() { _ = agent.Run(ctx, c, cfg, work) })
	}
	for _, amount := range []int{30, 90} {
		_, err := client.TransactJSON(ctx, c, client.Txn{ID: fmt.Sprint("pay-", amount)}, map[string]int{"alice": -amount, "bob": amount})
		fmt.Println(err)
	}
	// Output:
	// <nil>
	// transaction "pay-90": aborted: "alice" voted no: no funds
}

// work is a step that waits for a message. Transactions may change the state while it waits.
func work(ctx context.Context, t *agent.Turn[wallet]) error {
	_, err := t.Message(ctx)
	return err
}
