// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Transfer moves money between agents by two-phase commit. One process, or
// several, owns the accounts and votes; another one begins transfers:
//
//	go run ./cmd/hawser dev --nodes 3              # in another terminal
//	go run ./examples/transfer serve alice bob     # kill -9 it, and run it again
//	go run ./examples/transfer move alice bob 30   # in a third
//
// An id after the amount makes a transfer safe to repeat. That guarantee ends with the transaction
// log's time (seven days by default), and at a restore from a backup.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	switch {
	case len(args) > 1 && args[0] == "serve":
		return serve(ctx, c, args[1:])
	case (len(args) == 4 || len(args) == 5) && args[0] == "move":
		amount, err := strconv.Atoi(args[3])
		if err != nil || amount <= 0 {
			return fmt.Errorf("invalid amount %q: must be a positive integer", args[3])
		}
		id := rand.Text()
		if len(args) == 5 {
			id = args[4]
		}
		return move(ctx, c, id, args[1], args[2], amount)
	}
	return errors.New("usage: transfer serve ACCOUNT... | transfer move FROM TO AMOUNT [ID]")
}

// serve owns accounts and takes part in their transfers until ctx ends.
func serve(ctx context.Context, c *client.Client, accounts []string) error {
	var group sync.WaitGroup
	errs := make([]error, len(accounts))
	for i, name := range accounts {
		group.Go(func() { errs[i] = serveOne(ctx, c.Agent(name)) })
	}
	group.Wait()
	return errors.Join(errs...)
}

func serveOne(ctx context.Context, account *client.Agent) error {
	own, err := account.Claim(ctx) // waits if another process owns the account
	if err != nil {
		return err
	}
	defer func() { _ = own.Release(context.WithoutCancel(ctx)) }() // otherwise the next owner waits for the TTL
	if own.Head() == nil {
		if _, err := own.SaveJSON(ctx, 100); err != nil {
			return err
		}
	}
	log.Printf("serving %s", account.ID().Name)
	return own.Participate(ctx, client.Participant{
		// Prepare changes nothing. The next state is staged with the vote.
		Prepare: func(ctx context.Context, req client.TxnRequest) ([]byte, error) {
			balance, err := client.RestoreJSON[int](ctx, account)
			if err != nil {
				return nil, err // Prepare is retried until the deadline
			}
			change, err := client.DecodeJSON[int](req.Payload)
			if err != nil {
				return nil, client.VoteNo("invalid amount")
			}
			if balance += change; balance < 0 {
				return nil, client.VoteNo("no funds")
			}
			return json.Marshal(balance)
		},
		KeepPosition: true, // Commit updates no state in memory
		Commit: func(_ context.Context, id hawser.TxnID, version uint64) error {
			log.Printf("%s: transfer %s is committed, as version %d", account.ID().Name, id.ID, version)
			return nil
		},
		Rollback: func(_ context.Context, id hawser.TxnID) error {
			log.Printf("%s: transfer %s is rolled back", account.ID().Name, id.ID)
			return nil
		},
	})
}

// move starts a transfer and waits for its outcome.
func move(ctx context.Context, c *client.Client, id, from, to string, amount int) error {
	if from == to {
		return errors.New("the two accounts must differ")
	}
	t, err := client.TransactJSON(ctx, c, client.Txn{ID: id, Once: true}, map[string]int{from: -amount, to: amount})
	if err != nil {
		return err
	}
	if t.Repeated {
		fmt.Println("an earlier call has made this transfer")
	}
	for _, name := range []string{from, to} {
		balance, err := client.RestoreJSON[int](ctx, c.Agent(name))
		if err != nil {
			return err
		}
		fmt.Printf("%s has %d\n", name, balance)
	}
	fmt.Printf("transfer %s is %s\n", t.ID.ID, t.State)
	return nil
}
