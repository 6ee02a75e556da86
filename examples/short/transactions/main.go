// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Transactions runs a wallet if its argument is "alice" or "bob". With the argument "move", it
// moves money between the two wallets. No money is lost, whichever process or node dies.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/examples/short/internal/demo"
)

func main() {
	ctx, c, role := context.Background(), demo.Dial(), os.Args[len(os.Args)-1]
	if role != "move" {
		cfg := agent.Config[int]{Name: "short/" + role, New: func() *int { return new(100) }, Participant: agent.Participant[int]{Prepare: vote}}
		demo.Check(agent.Run(ctx, c, cfg, func(ctx context.Context, t *agent.Turn[int]) error {
			_, err := t.Message(ctx) // a wallet has no work of its own; it votes during this wait
			return err
		}))
		return
	}
	for id, moved, amount := rand.Text(), 0, 1; ; time.Sleep(100 * time.Millisecond) {
		_, err := client.TransactJSON(ctx, c, client.Txn{ID: id, Once: true}, map[string]int{"short/alice": -amount, "short/bob": amount})
		if err != nil {
			log.Print(err) // repeat the id: it commits at most once while it is in the transaction log
			continue
		}
		id, moved, amount = rand.Text(), moved+1, -amount
		fmt.Println("moved", moved)
	}
}

func vote(_ context.Context, balance *int, req client.TxnRequest) (*int, error) {
	change, err := client.DecodeJSON[int](req.Payload)
	if *balance += change; err != nil || *balance < 0 {
		return nil, client.VoteNo("no funds")
	}
	return balance, nil
}
