// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
)

// wallet returns the participant for one account. Its state is a balance, and a transfer's payload
// is an amount to add.
func wallet(agent *client.Agent) client.Participant {
	return client.Participant{Prepare: func(ctx context.Context, req client.TxnRequest) ([]byte, error) {
		balance, err := client.RestoreJSON[int](ctx, agent)
		if err != nil {
			return nil, err // Prepare is retried
		}
		change, err := client.DecodeJSON[int](req.Payload)
		if err != nil {
			return nil, client.VoteNo(err.Error())
		}
		if balance+change < 0 {
			return nil, client.VoteNo("no funds")
		}
		return json.Marshal(balance + change)
	}}
}

// Two agents change atomically. The owner of each agent votes, and any client may begin the
// transaction.
func ExampleClient_Transact() {
	endpoint, stop := hawsertest.StartExample()
	defer stop()
	c := exampleInstance(endpoint, "worker-a")
	defer c.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan error, 2)
	for _, name := range []string{"alice", "bob"} {
		agent := c.Agent(name)
		if _, err := client.SaveJSON(ctx, agent, 100); err != nil {
			fmt.Println(err)
			return
		}
		own, err := agent.Claim(ctx)
		if err != nil {
			fmt.Println(err)
			return
		}
		go func() { done <- own.Participate(ctx, wallet(agent)) }()
	}

	transfer := func(amount int) error {
		t, err := client.TransactJSON(ctx, c, client.Txn{}, map[string]int{"alice": -amount, "bob": amount})
		fmt.Println(amount, t.State)
		return err
	}
	fmt.Println(transfer(30))
	err := transfer(100)
	var aborted *hawser.TxnAbortedError
	fmt.Println(errors.As(err, &aborted), aborted.Txn.Reason)
	for _, name := range []string{"alice", "bob"} {
		balance, err := client.RestoreJSON[int](ctx, c.Agent(name))
		fmt.Println(name, balance, err)
	}
	cancel()
	<-done
	<-done
	// Output:
	// 30 COMMITTED
	// <nil>
	// 100 ABORTED
	// true "alice" voted no: no funds
	// alice 70 <nil>
	// bob 130 <nil>
}
