// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hawserdb/hawser/internal/loadgen"
)

const (
	// accountsTable keeps every version, as Hawser and etcd do. Its primary key rejects a second
	// writer of a version, so a transfer needs no read.
	accountsTable = `CREATE TABLE IF NOT EXISTS accounts (name text, version bigint, state bytea, PRIMARY KEY (name, version))`
	insertAccount = `INSERT INTO accounts VALUES ($1, $2, $3)`
	selectAccount = `SELECT version, state FROM accounts WHERE name = $1 ORDER BY version DESC LIMIT 1`
)

var _ twoPhaseBank = (*postgresStore)(nil)

func (s *postgresStore) saveAccounts(ctx context.Context, _ int, next accountPair) error {
	var batch pgx.Batch // a batch is one transaction and one round trip
	for _, a := range next {
		batch.Queue(insertAccount, a.name, a.version, a.state())
	}
	return s.pool.SendBatch(ctx, &batch).Close()
}

func (s *postgresStore) loadAccount(ctx context.Context, _ int, name string) (account, error) {
	var version int64
	var state []byte
	if err := s.pool.QueryRow(ctx, selectAccount, name).Scan(&version, &state); err != nil {
		return account{}, err
	}
	return parseAccount(name, version, state)
}

// postgresParticipants are two sessions on the primary.
type postgresParticipants []*pgxpool.Conn

func (s *postgresStore) startParticipants(ctx context.Context, _ int, accounts accountPair) (participants, error) {
	var p postgresParticipants
	for range accounts {
		conn, err := s.pool.Acquire(ctx)
		if err != nil {
			return nil, errors.Join(err, p.stop())
		}
		p = append(p, conn)
	}
	return p, nil
}

// transfer runs each phase on both sides at once, in one round trip. A side names all its transactions
// after its account, so that the driver can reuse the prepared statement.
func (p postgresParticipants) transfer(ctx context.Context, before accountPair, amount int64) error {
	next := before.after(amount)
	err := loadgen.Each(ctx, len(p), len(p), func(side int) error {
		a := next[side]
		var batch pgx.Batch
		batch.Queue("BEGIN")
		batch.Queue(insertAccount, a.name, a.version, a.state())
		batch.Queue(fmt.Sprintf("PREPARE TRANSACTION '%s'", a.name))
		return p[side].SendBatch(ctx, &batch).Close()
	})
	if err != nil {
		return err
	}
	return loadgen.Each(ctx, len(p), len(p), func(side int) error {
		_, err := p[side].Exec(ctx, fmt.Sprintf("COMMIT PREPARED '%s'", next[side].name))
		return err
	})
}

func (p postgresParticipants) stop() error {
	for _, conn := range p {
		conn.Release()
	}
	return nil
}
