// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package pgtxn

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/examples/postgres/internal/pgtest"
)

// connect returns a pool for the fixture's database, with old replaced by now in the connection
// string.
func (f *fixture) connect(t *testing.T, old, now string) *pgxpool.Pool {
	t.Helper()
	pool, err := pgxpool.New(t.Context(), strings.Replace(f.pool.Config().ConnString(), old, now, 1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

// Claim: an owner with the wrong role gets an error that names the required role. Logins that
// assume the same role can finish each other's transactions.
func TestCommit_NeedsTheRoleThatPrepared(t *testing.T) {
	f := prepareDatabase(t)
	f.exec(t, "CREATE ROLE wallet; GRANT ALL ON numbers, hawser_transactions TO wallet")
	t.Cleanup(func() { // roles are shared by all databases of the server
		for _, sql := range []string{"DROP OWNED BY wallet", "DROP ROLE monday, tuesday, wallet"} {
			if _, err := f.pool.Exec(context.Background(), sql); err != nil {
				t.Error(err)
			}
		}
	})
	as := func(login string, epoch uint64) *Participant {
		o := self
		o.epoch = epoch
		p := f.participant(o)
		p.pool = f.connect(t, "user=hawser", "user="+login)
		return p
	}
	f.exec(t, "CREATE ROLE monday LOGIN IN ROLE wallet; CREATE ROLE tuesday LOGIN IN ROLE wallet")
	for i, sharesRole := range []bool{false, true} {
		if sharesRole {
			f.exec(t, "ALTER ROLE monday SET role = 'wallet'; ALTER ROLE tuesday SET role = 'wallet'")
		}
		req := f.pend(fmt.Sprint("t", i))
		if _, err := as("monday", self.epoch).Prepare(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		f.txns[req.ID.ID] = stands(hawser.TxnCommitted, hawser.VoteYes, self.epoch)
		err := as("tuesday", self.epoch+1).Commit(t.Context(), req.ID, 1)
		if sharesRole {
			if err != nil {
				t.Error(err)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), `prepared by role "monday", but this process uses role "tuesday"`) {
			t.Errorf("the other role is told %v", err)
		}
		if err := as("monday", self.epoch+1).Commit(t.Context(), req.ID, 1); err != nil {
			t.Error(err)
		}
	}
	f.wants(t, 2)
}

// Claim: the participant works through PgBouncer in transaction mode, where each transaction may
// use a different connection. Work must use unnamed statements, and otherwise gets an error that
// explains this.
func TestParticipant_BehindPgBouncer(t *testing.T) {
	f := prepareDatabase(t)
	bouncer, err := pgtest.StartBouncer(t.Context(), server)
	if errors.Is(err, pgtest.ErrMissing) {
		t.Skip("SKIPPED: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := bouncer.Stop(); err != nil {
			t.Error(err)
		}
	})
	host := func(s *pgtest.Server) string { return strings.Fields(s.DSN)[0] }
	plain := func(ctx context.Context, tx pgx.Tx, _ client.TxnRequest) ([]byte, error) {
		_, err := tx.Exec(ctx, "INSERT INTO numbers VALUES (1)")
		return nil, err
	}
	withParameter := func(ctx context.Context, tx pgx.Tx, _ client.TxnRequest) ([]byte, error) {
		_, err := tx.Exec(ctx, "INSERT INTO numbers VALUES ($1)", 1)
		return nil, err
	}
	f.transactAtOnce(t, f.connect(t, host(server), host(bouncer)), plain)
	f.transactAtOnce(t, f.connect(t, host(server), host(bouncer)+" default_query_exec_mode=exec"), withParameter)

	f.cfg.Work = func(context.Context, pgx.Tx, client.TxnRequest) ([]byte, error) {
		return nil, &pgconn.PgError{Code: codeUndefinedStatement}
	}
	if _, err := f.Prepare(t.Context(), f.pend("t")); err == nil || !strings.Contains(err.Error(), "default_query_exec_mode=exec") {
		t.Errorf("a statement whose name the connection does not know: %v", err)
	}
}

// transactAtOnce runs a sequence of transactions in each of several agents concurrently.
func (f *fixture) transactAtOnce(t *testing.T, pool *pgxpool.Pool, work Work) {
	t.Helper()
	var group sync.WaitGroup
	defer group.Wait()
	for a := range 4 {
		o := self
		o.agent.Name = fmt.Sprintf("%p-%d", pool, a)
		p := f.participant(o)
		p.pool, p.cfg.Work = pool, work
		state := hawser.TxnInfo{Participants: []hawser.TxnParticipant{{Agent: o.agent}}}
		p.ask = func(context.Context, hawser.PreparedID) (hawser.TxnInfo, error) { return state, nil }
		group.Go(func() {
			for i := range 5 {
				id := hawser.TxnID{Namespace: "default", ID: fmt.Sprint("t", i)}
				state.State, state.Participants[0].Vote = hawser.TxnPending, hawser.VoteNone
				_, err := p.Prepare(t.Context(), client.TxnRequest{ID: id, Prepared: o.name(id.ID, o.epoch)})
				if err == nil {
					state.State, state.Participants[0].Vote, state.Participants[0].Epoch = hawser.TxnCommitted, hawser.VoteYes, o.epoch
					err = p.Commit(t.Context(), id, 1)
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
}
