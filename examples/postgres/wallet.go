// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/examples/postgres/pgtxn"
)

// wallet is an agent's state.
type wallet struct {
	Balance int64 `json:"balance"`
}

// transfer is a request to a wallet. A positive amount moves money from the account, and a negative
// amount moves money to it.
type transfer struct {
	Account string `json:"account"`
	Amount  int64  `json:"amount"`
}

func (x transfer) task(wallet string) client.TxnTask {
	payload, err := json.Marshal(x)
	if err != nil {
		panic(err) // encoding a string and a number cannot fail
	}
	return client.TxnTask{Agent: wallet, Payload: payload}
}

// setup creates the tables and an account with an initial balance.
func setup(ctx context.Context, pool *pgxpool.Pool) error {
	if err := pgtxn.Setup(ctx, pool); err != nil {
		return err
	}
	_, err := pool.Exec(ctx, `
		CREATE TABLE IF NOT EXISTS accounts (name text PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0));
		INSERT INTO accounts VALUES ('alice', 1000) ON CONFLICT DO NOTHING`)
	return err
}

// ttl is the time until a killed owner's wallet can be claimed again.
const ttl = 2 * time.Second

// serve owns a wallet and takes part in its transactions until ctx ends. After a pause or a lost
// connection it queues for the wallet again.
func serve(ctx context.Context, c *client.Client, pool *pgxpool.Pool, name string, logger *slog.Logger) error {
	for ctx.Err() == nil {
		claim, err := c.Agent(name).Claim(ctx, client.TTL(ttl))
		if err == nil {
			logger.Info("claimed the wallet", "wallet", name, "fence", claim.Fence())
			err = attend(ctx, c, pool, claim, logger)
			if ctx.Err() == nil {
				logger.Warn("retrying", "wallet", name, "error", err)
			}
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			_ = claim.Release(ending) // if the release fails, the claim expires soon
			cancel()
		}
		select {
		case <-time.After(100 * time.Millisecond): // avoid a busy loop after an immediate failure
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

func attend(ctx context.Context, c *client.Client, pool *pgxpool.Pool, claim *client.Claim, logger *slog.Logger) error {
	name := claim.Agent().ID().Name
	p, err := pgtxn.New(ctx, pgtxn.Config{
		Client: c, Claim: claim, Pool: pool, Logger: logger,
		Work: func(ctx context.Context, tx pgx.Tx, req client.TxnRequest) ([]byte, error) {
			return work(ctx, c.Agent(name), tx, req)
		},
	})
	if err != nil {
		return err
	}
	return p.Participate(ctx)
}

// work changes the account, and returns the wallet's next state.
func work(ctx context.Context, agent *client.Agent, tx pgx.Tx, req client.TxnRequest) ([]byte, error) {
	x, err := client.DecodeJSON[transfer](req.Payload)
	if err != nil {
		return nil, client.VoteNo(err.Error())
	}
	var w wallet
	if req.Head > 0 {
		if w, err = client.RestoreJSON[wallet](ctx, agent, client.AtVersion(req.Head)); err != nil {
			return nil, err
		}
	}
	if w.Balance += x.Amount; w.Balance < 0 {
		return nil, client.VoteNo("insufficient funds in the wallet")
	}
	tag, err := tx.Exec(ctx, "UPDATE accounts SET balance = balance - $2 WHERE name = $1", x.Account, x.Amount)
	const checkViolation = "23514"
	if failed, ok := errors.AsType[*pgconn.PgError](err); ok && failed.Code == checkViolation {
		return nil, client.VoteNo("insufficient funds in the account")
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("change account %q: %w", x.Account, err)
	case tag.RowsAffected() == 0:
		return nil, client.VoteNo(fmt.Sprintf("account %q not found", x.Account))
	}
	return json.Marshal(w)
}
