// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package pgtxn

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// SQLSTATEs that PostgreSQL's manual lists in its appendix A.
const (
	codeUndefinedObject       = "42704"
	codeUniqueViolation       = "23505"
	codeInsufficientPrivilege = "42501"
	codeUndefinedStatement    = "26000"
	codeDuplicateStatement    = "42P05"
	classIntegrityViolation   = "23"
)

// unnamed is the pgx query mode that uses unnamed prepared statements. By default pgx uses named
// prepared statements, but a pooler such as PgBouncer may send the next transaction over a
// connection that lacks them.
const unnamed = pgx.QueryExecModeExec

// setupLock is the key of an advisory lock that keeps two processes from creating the table at
// once. CREATE TABLE IF NOT EXISTS alone is not safe against that race.
const setupLock = 0x686177736572 // "hawser"

// Setup creates the table hawser_transactions in the first schema of the search path, unless the
// table exists.
func Setup(ctx context.Context, pool *pgxpool.Pool) error {
	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock($1)", unnamed, int64(setupLock)); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `CREATE TABLE IF NOT EXISTS hawser_transactions (
			cluster text NOT NULL,
			agent text NOT NULL,
			txn text NOT NULL,
			prepared_at timestamptz NOT NULL DEFAULT now(),
			PRIMARY KEY (cluster, agent, txn)
		)`)
		return err
	})
	if err != nil {
		return fmt.Errorf("pgtxn: set up: %w", err)
	}
	return nil
}

// database performs the participant's operations in PostgreSQL.
type database struct {
	pool                     *pgxpool.Pool
	lockTimeout, idleTimeout time.Duration
}

// check returns an error unless transactions can be prepared.
func (d database) check(ctx context.Context) error {
	var most string
	var there bool
	err := d.pool.QueryRow(ctx, "SELECT current_setting('max_prepared_transactions'), to_regclass('hawser_transactions') IS NOT NULL", unnamed).Scan(&most, &there)
	switch {
	case err != nil:
		return fmt.Errorf("pgtxn: check the database: %w", err)
	case most == "0":
		return errors.New("pgtxn: prepared transactions are disabled: set max_prepared_transactions to the number that all participants need concurrently, and restart PostgreSQL")
	case !there:
		return errors.New("pgtxn: table hawser_transactions not found: call Setup once")
	}
	return nil
}

// rollbackTimeout limits the rollback of a failed transaction. After that the connection is closed.
const rollbackTimeout = 2 * time.Second

// prepare runs the work and prepares the transaction.
func (d database) prepare(ctx context.Context, work Work, req client.TxnRequest) (next []byte, err error) {
	conn, err := d.pool.Acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("pgtxn: connect: %w", err)
	}
	defer conn.Release() // Release closes the connection if a transaction is still open
	tx, err := conn.Begin(ctx)
	if err != nil {
		return nil, fmt.Errorf("pgtxn: begin: %w", err)
	}
	if next, err = d.perform(ctx, tx, work, req); err != nil {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
		defer cancel()
		_ = tx.Rollback(ending) // if the rollback fails, the connection is closed
		return nil, voteOnViolation(err)
	}
	tag, err := conn.Exec(ctx, "PREPARE TRANSACTION "+quote(req.Prepared))
	if err != nil {
		return nil, voteOnViolation(fmt.Errorf("pgtxn: prepare %s: %w", req.Prepared, err)) // deferred constraints are checked here
	}
	// For a failed transaction, PostgreSQL answers ROLLBACK instead of an error.
	if tag.String() != "PREPARE TRANSACTION" {
		return nil, fmt.Errorf("pgtxn: prepare %s: PostgreSQL returned %s: a statement in Work failed, or Work ended the transaction", req.Prepared, tag)
	}
	return next, nil
}

// voteOnViolation converts the violation of a constraint into a no vote, because a retry would
// violate it again. It returns other errors unchanged. The reason omits the values of the row.
func voteOnViolation(err error) error {
	failed, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !strings.HasPrefix(failed.Code, classIntegrityViolation) {
		return err
	}
	return client.VoteNo(fmt.Sprintf("PostgreSQL: %s (SQLSTATE %s)", failed.Message, failed.Code))
}

// perform runs the work and records it in hawser_transactions.
func (d database) perform(ctx context.Context, tx pgx.Tx, work Work, req client.TxnRequest) ([]byte, error) {
	if _, err := tx.Exec(ctx, "SELECT set_config('lock_timeout', $1, true), set_config('idle_in_transaction_session_timeout', $2, true)",
		unnamed, milliseconds(d.lockTimeout), milliseconds(d.idleTimeout)); err != nil {
		return nil, fmt.Errorf("pgtxn: begin: %w", err)
	}
	id := req.Prepared
	_, err := tx.Exec(ctx, "INSERT INTO hawser_transactions (cluster, agent, txn) VALUES ($1, $2, $3)", unnamed, id.Cluster, id.Agent, id.Txn)
	if hasCode(err, codeUniqueViolation) {
		return nil, client.VoteNo("PostgreSQL has already committed a transaction with this id")
	}
	if err != nil {
		return nil, fmt.Errorf("pgtxn: mark the transaction: %w", err)
	}
	next, err := work(ctx, tx, req)
	if hasCode(err, codeUndefinedStatement) || hasCode(err, codeDuplicateStatement) {
		err = fmt.Errorf("pgtxn: behind PgBouncer or another pooler, connect with default_query_exec_mode=exec: %w", err)
	}
	return next, err
}

func milliseconds(d time.Duration) string {
	return strconv.FormatInt(max(d.Milliseconds(), 1), 10)
}

// prepared lists an agent's prepared transactions, oldest first.
func (d database) prepared(ctx context.Context, o owner) ([]hawser.PreparedID, error) {
	rows, err := d.pool.Query(ctx, "SELECT gid FROM pg_prepared_xacts WHERE database = current_database() AND starts_with(gid, 'hawser:') ORDER BY prepared, gid", unnamed)
	if err != nil {
		return nil, fmt.Errorf("pgtxn: list prepared transactions: %w", err)
	}
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return nil, fmt.Errorf("pgtxn: list prepared transactions: %w", err)
	}
	var found []hawser.PreparedID
	for _, name := range names {
		// A name that does not parse belongs to another application.
		if id, err := hawser.ParsePreparedID(name); err == nil && id.Of(o.cluster, o.agent) {
			found = append(found, id)
		}
	}
	return found, nil
}

// commit commits a prepared transaction. A missing one is not an error.
func (d database) commit(ctx context.Context, id hawser.PreparedID) error {
	return d.finishPrepared(ctx, "COMMIT PREPARED ", id)
}

// rollback rolls back a prepared transaction. A missing one is not an error.
func (d database) rollback(ctx context.Context, id hawser.PreparedID) error {
	return d.finishPrepared(ctx, "ROLLBACK PREPARED ", id)
}

func (d database) finishPrepared(ctx context.Context, what string, id hawser.PreparedID) error {
	_, err := d.pool.Exec(ctx, what+quote(id))
	switch {
	case err == nil || hasCode(err, codeUndefinedObject):
		return nil
	case hasCode(err, codeInsufficientPrivilege):
		return fmt.Errorf("pgtxn: %s%s: %w", strings.ToLower(what), id, d.roleError(ctx, id, err))
	}
	return fmt.Errorf("pgtxn: %s%s: %w", strings.ToLower(what), id, err)
}

// roleError returns an error that names the role that may finish a prepared transaction, after
// PostgreSQL has refused the current role.
func (d database) roleError(ctx context.Context, id hawser.PreparedID, refused error) error {
	var preparer, own string
	err := d.pool.QueryRow(ctx, "SELECT owner, current_user FROM pg_prepared_xacts WHERE gid = $1", unnamed, id.String()).Scan(&preparer, &own)
	if err != nil {
		return refused
	}
	return fmt.Errorf("prepared by role %q, but this process uses role %q: all owners of an agent must use the same role, see Roles in the pgtxn documentation: %w", preparer, own, refused)
}

// done reports whether an agent's part of a transaction was committed.
func (d database) done(ctx context.Context, o owner, txn hawser.TxnID) (done bool, err error) {
	id := hawser.NewPreparedID(o.cluster, o.generation, txn, o.agent, o.epoch)
	err = d.pool.QueryRow(ctx, "SELECT EXISTS (SELECT FROM hawser_transactions WHERE cluster = $1 AND agent = $2 AND txn = $3)",
		unnamed, id.Cluster, id.Agent, id.Txn).Scan(&done)
	if err != nil {
		return false, fmt.Errorf("pgtxn: check whether transaction %s was committed: %w", txn, err)
	}
	return done, nil
}

// quote returns a name as an SQL literal, for statements that accept no parameters.
func quote(id hawser.PreparedID) string {
	return "'" + strings.ReplaceAll(id.String(), "'", "''") + "'"
}

func hasCode(err error, code string) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == code
}
