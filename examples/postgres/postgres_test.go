// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/examples/postgres/internal/pgtest"
)

func TestMain(m *testing.M) {
	if text := os.Getenv(roleVariable); text != "" {
		if err := play(context.Background(), text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	code := m.Run()
	if err := shared.stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// rig is a PostgreSQL server and a three-node cluster, all real processes, which the tests share.
// Each test uses its own wallets and accounts.
type rig struct {
	once sync.Once
	err  error // the reason that the rig could not start

	dir     string
	server  *pgtest.Server
	cluster *cluster
	pool    *pgxpool.Pool
	client  *client.Client
}

var shared rig

// get returns the shared rig, and starts it on first use.
func get(t *testing.T) *rig {
	t.Helper()
	r := &shared
	r.once.Do(func() { r.err = r.open(context.Background()) })
	if errors.Is(r.err, pgtest.ErrMissing) {
		pgtest.Missing(t, r.err)
	}
	if r.err != nil {
		t.Fatal(r.err)
	}
	return r
}

func (r *rig) open(ctx context.Context) (err error) {
	if r.server, err = pgtest.Start(ctx, "max_prepared_transactions=20"); err != nil {
		return err
	}
	if r.dir, err = os.MkdirTemp("", "hawser-example-"); err != nil {
		return err
	}
	if r.cluster, err = startCluster(ctx, r.dir); err != nil {
		return err
	}
	if r.pool, err = pgxpool.New(ctx, r.server.DSN); err != nil {
		return err
	}
	if r.client, err = client.Dial(client.Config{Endpoints: r.cluster.endpoints(), Instance: "judge"}); err != nil {
		return err
	}
	return setup(ctx, r.pool)
}

func (r *rig) stop() (err error) {
	if r.client != nil {
		err = r.client.Close()
	}
	if r.pool != nil {
		r.pool.Close()
	}
	if r.cluster != nil {
		err = errors.Join(err, r.cluster.stop())
	}
	if r.server != nil {
		err = errors.Join(err, r.server.Stop())
	}
	if r.dir != "" {
		err = errors.Join(err, os.RemoveAll(r.dir))
	}
	return err
}

// initialBalance is the starting balance of a wallet and of the account with its name.
const initialBalance = 1000

func (r *rig) create(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := client.SaveJSON(t.Context(), r.client.Agent(name), wallet{initialBalance}); err != nil {
			t.Fatal(err)
		}
		if _, err := r.pool.Exec(t.Context(), "INSERT INTO accounts VALUES ($1, $2)", name, initialBalance); err != nil {
			t.Fatal(err)
		}
	}
}

// balances returns the balances of the wallet and the account with the given name.
func (r *rig) balances(t *testing.T, name string) (inWallet, inAccount int64) {
	t.Helper()
	state, err := client.RestoreJSON[wallet](t.Context(), r.client.Agent(name))
	if err != nil {
		t.Fatal(err)
	}
	if err := r.pool.QueryRow(t.Context(), "SELECT balance FROM accounts WHERE name = $1", name).Scan(&inAccount); err != nil {
		t.Fatal(err)
	}
	return state.Balance, inAccount
}

func (r *rig) want(t *testing.T, name string, moved int64) {
	t.Helper()
	if inWallet, inAccount := r.balances(t, name); inWallet != initialBalance+moved || inAccount != initialBalance-moved {
		t.Errorf("the wallet has %d and the account %d, want %d and %d", inWallet, inAccount, initialBalance+moved, initialBalance-moved)
	}
}

// prepared lists the prepared transactions in PostgreSQL that belong to txns, or all of them if
// txns is empty.
func (r *rig) prepared(t *testing.T, txns ...string) (names []string) {
	t.Helper()
	rows, err := r.pool.Query(t.Context(), "SELECT gid FROM pg_prepared_xacts")
	if err != nil {
		t.Fatal(err)
	}
	all, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range all {
		id, err := hawser.ParsePreparedID(name)
		if err != nil {
			t.Fatal(err)
		}
		if len(txns) == 0 || slices.Contains(txns, id.Txn) {
			names = append(names, name)
		}
	}
	return names
}

// settled waits until a transaction is done, and PostgreSQL has no prepared transaction for it.
func (r *rig) settled(t *testing.T, txn string) {
	t.Helper()
	eventually(t, txn+" is done and nothing of it prepared", func() bool {
		info, err := r.client.Txn(t.Context(), txn)
		return (errors.Is(err, hawser.ErrNotFound) || err == nil && info.Done) && len(r.prepared(t, txn)) == 0
	})
}

// owned waits until a wallet has an owner.
func (r *rig) owned(t *testing.T, name string) {
	t.Helper()
	eventually(t, name+" is owned", func() bool {
		owner, err := r.client.Agent(name).Owner(t.Context())
		return err == nil && len(owner.Holders) > 0
	})
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not within a minute: %s", what)
		}
	}
}

// transact starts a transfer of 10 from the named account to the wallet of the same name.
func (r *rig) transact(t *testing.T, txn, name string, timeout time.Duration, decide func(context.Context, hawser.TxnInfo) error) error {
	t.Helper()
	_, err := r.client.Transact(t.Context(), client.Txn{
		ID: txn, Participants: []client.TxnTask{transfer{Account: name, Amount: 10}.task(name)}, Timeout: timeout, Decide: decide,
	})
	return err
}

// Claim: whenever a wallet's owner dies or freezes during a transfer, the next owner completes it
// in both stores or in neither. A frozen owner does no harm when it resumes, and works again once
// it regains the wallet. Method: real processes, signaled at SQL statements and after the vote.
func TestTransfer_SurvivesItsOwner(t *testing.T) {
	const prepare, commit, rollback = "PREPARE TRANSACTION", "COMMIT PREPARED", "ROLLBACK PREPARED"
	r := get(t)
	number := 0
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		for _, f := range []fault{
			{signal, "begin", false},
			{signal, prepare, false},
			{signal, prepare, true},
			{signal, "", true},
			{signal, commit, false},
			{signal, commit, true},
			{signal, rollback, false},
			{signal, rollback, true},
		} {
			number++
			name := fmt.Sprint("wallet-", number)
			t.Run(f.String(), func(t *testing.T) {
				t.Parallel()
				r.survive(t, name, f, f.SQL == rollback)
			})
		}
	}
}

// survive injects a fault into the owner during a transfer. If abort is true, the initiator aborts
// the transfer.
func (r *rig) survive(t *testing.T, name string, f fault, abort bool) {
	t.Helper()
	r.create(t, name)
	first := r.start(t, role{Wallets: []string{name}, Fault: f})
	r.owned(t, name)
	var decide func(context.Context, hawser.TxnInfo) error
	if f.SQL == "" {
		decide = func(context.Context, hawser.TxnInfo) error {
			first.signal(f.Signal)
			eventually(t, "it is down", first.down)
			return nil
		}
	}
	if abort {
		decide = func(context.Context, hawser.TxnInfo) error { return errors.New("the initiator does not want to") }
	}
	txn := name + "-1"
	over := make(chan error, 1)
	go func() { over <- r.transact(t, txn, name, 30*time.Second, decide) }() // the test waits for the result
	eventually(t, "the owner is down", first.down)
	second := r.start(t, role{Wallets: []string{name}})
	moved := int64(10)
	if err := <-over; abort != errors.Is(err, hawser.ErrTxnAborted) || !abort && err != nil {
		t.Fatalf("the transfer: %v", err)
	} else if abort {
		moved = 0
	}
	r.settled(t, txn)
	r.want(t, name, moved)
	if f.Signal == syscall.SIGSTOP { // the process resumes, and later owns the wallet again
		first.signal(syscall.SIGCONT)
		time.Sleep(200 * time.Millisecond) // give the resumed process time to cause damage, if it can
		second.kill()
	}
	if err := r.transact(t, name+"-2", name, 30*time.Second, nil); err != nil {
		t.Fatal(err)
	}
	r.settled(t, name+"-2")
	r.want(t, name, moved+10)
	if left := r.prepared(t, txn, name+"-2"); len(left) > 0 {
		t.Errorf("left over: %v", left)
	}
}

// Claim: a new owner finishes the transactions that a killed owner left prepared. It rolls back a
// transaction that the cluster has forgotten, and commits a committed transaction that an operator
// has resolved.
func TestTransfer_OrphansAreFinished(t *testing.T) {
	r := get(t)
	for name, c := range map[string]struct {
		fault fault
		moved int64
	}{
		"forgotten": {fault{syscall.SIGKILL, "PREPARE TRANSACTION", true}, 0},
		"resolved":  {fault{syscall.SIGKILL, "COMMIT PREPARED", false}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r.create(t, name)
			first := r.start(t, role{Wallets: []string{name}, Fault: c.fault})
			r.owned(t, name)
			if err := r.transact(t, name+"-1", name, 3*time.Second, nil); err != nil && !errors.Is(err, hawser.ErrTxnAborted) {
				t.Fatal(err)
			}
			eventually(t, "it is killed", first.down)
			if len(r.prepared(t, name+"-1")) != 1 {
				t.Fatal("nothing is prepared")
			}
			eventually(t, "the transaction is over", func() bool {
				removed := isRemoved(t, r.client, name+"-1")
				if !removed && c.moved > 0 {
					info, err := r.client.ResolveTxn(t.Context(), name+"-1", name, "its owner is gone")
					return err == nil && info.Done
				}
				return removed
			})
			r.start(t, role{Wallets: []string{name}})
			eventually(t, "nothing is prepared", func() bool { return len(r.prepared(t, name+"-1")) == 0 })
			r.want(t, name, c.moved)
		})
	}
}

// Claim: a finished transfer is committed again if PostgreSQL fails over to a copy in which the
// transfer is still prepared. Method: the test reverts the database to its state before COMMIT
// PREPARED.
func TestTransfer_SurvivesFailoverToAnOlderCopy(t *testing.T) {
	r := get(t)
	t.Parallel()
	const name, txn = "copied", "copied-1"
	r.create(t, name)
	first := r.start(t, role{Wallets: []string{name}})
	r.owned(t, name)
	var prepared []string
	if err := r.transact(t, txn, name, 10*time.Second, func(context.Context, hawser.TxnInfo) error {
		prepared = r.prepared(t, txn) //nolint:contextcheck // the helper r.prepared uses the test's context
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	r.settled(t, txn)
	eventually(t, "the transaction is over", func() bool { return isRemoved(t, r.client, txn) })
	first.kill()
	for _, sql := range []string{
		`UPDATE accounts SET balance = balance + 10 WHERE name = 'copied';
		 DELETE FROM hawser_transactions WHERE txn = 'copied-1'`,
		`BEGIN;
		 UPDATE accounts SET balance = balance - 10 WHERE name = 'copied';
		 PREPARE TRANSACTION '` + prepared[0] + `'`,
	} {
		if _, err := r.pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	r.start(t, role{Wallets: []string{name}})
	eventually(t, "nothing is prepared", func() bool { return len(r.prepared(t, txn)) == 0 })
	r.want(t, name, 10)
}

// Claim: if the initiator is killed before it decides, the transfer is rolled back in both stores
// at its deadline.
func TestTransfer_SurvivesItsInitiator(t *testing.T) {
	r := get(t)
	t.Parallel()
	const name = "initiated"
	r.create(t, name)
	r.start(t, role{Wallets: []string{name}})
	r.owned(t, name)
	initiator := r.start(t, role{Wallets: []string{name}, Txn: name + "-1"})
	eventually(t, "the initiator is killed", initiator.down)
	r.settled(t, name+"-1")
	r.want(t, name, 0)
}

// Claim: a transfer completes if the cluster's leader is killed between the vote and the decision.
func TestTransfer_SurvivesTheLeader(t *testing.T) {
	r := get(t)
	const name = "led"
	r.create(t, name)
	r.start(t, role{Wallets: []string{name}})
	r.owned(t, name)
	var killed *node
	if err := r.transact(t, name+"-1", name, 30*time.Second, func(ctx context.Context, _ hawser.TxnInfo) error {
		status, err := r.client.Cluster().Status(ctx)
		if err != nil {
			return err
		}
		if killed = r.cluster.at(status.LeaderAddress); killed == nil {
			return fmt.Errorf("no node is at %q", status.LeaderAddress)
		}
		return killed.kill()
	}); err != nil {
		t.Fatal(err)
	}
	r.settled(t, name+"-1")
	r.want(t, name, 10)
	if err := killed.start(r.cluster.program); err != nil {
		t.Fatal(err)
	}
	if err := killed.ready(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// isRemoved reports whether the cluster has removed a transaction from its list.
func isRemoved(t *testing.T, c *client.Client, id string) bool {
	t.Helper()
	for info, err := range c.Txns(t.Context()) {
		if err != nil || info.ID.ID == id {
			return false
		}
	}
	return true
}
