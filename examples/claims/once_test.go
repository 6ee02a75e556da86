// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a claim that was paid after a cut is not paid again after a rollback to that cut. The budget records the
// payment, whether the manager then approves, rejects or does nothing.
func TestOnce_RollbackToCut(t *testing.T) {
	for _, second := range []string{"yes", "no", "silence"} {
		t.Run(second, func(t *testing.T) {
			withWaitingClaim(t, func(t *testing.T, o *office) {
				if _, err := o.Client().Cut(t.Context(), "before", client.CutPrefix("")); err != nil {
					t.Fatal(err)
				}
				o.answer("yes")
				o.AwaitIdle()
				o.expectBooks(300)
				if _, err := o.Client().RollbackTo(t.Context(), "before"); err != nil {
					t.Fatal(err)
				}
				o.AwaitIdle()
				o.expectClaim("claim/1", waiting, "")
				if second != "silence" {
					o.answer(second)
				}
				o.Advance(expireAfter)
				o.expectClaim("claim/1", closed, "paid")
				o.expectBooks(300)
			})
		})
	}
}

// Claim: a rollback to a cut returns the question of a rejected claim, and does not repeat the reminder.
func TestOnce_RollbackOfRejection(t *testing.T) {
	withWaitingClaim(t, func(t *testing.T, o *office) {
		if _, err := o.Client().Cut(t.Context(), "before", client.CutPrefix("")); err != nil {
			t.Fatal(err)
		}
		o.Advance(3 * day)
		o.answer("no")
		o.AwaitIdle()
		if _, err := o.Client().RollbackTo(t.Context(), "before"); err != nil {
			t.Fatal(err)
		}
		o.Advance(day)
		o.expectReminders(1)
		o.answer("yes")
		o.AwaitIdle()
		o.expectClaim("claim/1", closed, "paid")
		o.expectBooks(300)
	})
}

// Claim: a fork of a waiting claim moves no money, and its end does not withdraw the original's question.
func TestOnce_Fork(t *testing.T) {
	withWaitingClaim(t, func(t *testing.T, o *office) {
		if _, err := o.Client().Agent("claim/1").Fork(t.Context(), "claim/copy"); err != nil {
			t.Fatal(err)
		}
		o.Advance(3 * day)
		o.expectClaim("claim/copy", closed, "copy")
		o.answer("yes")
		o.Advance(expireAfter)
		o.expectClaim("claim/1", closed, "paid")
		o.expectBooks(300)
	})
}

// nextBuild returns a worker whose code calls the phase "waiting" "approving".
func nextBuild(s *service, migrations ...agent.Migration) func(context.Context) error {
	next := claims
	if len(migrations) > 0 {
		next.Config.Schema = "2"
		next.Config.Migrations = migrations
	}
	swapped := map[string]string{"approving": waiting, waiting: "approving"}
	swap := func(c *claim) { c.Phase = cmp.Or(swapped[c.Phase], c.Phase) }
	step := func(ctx context.Context, t *turn) error {
		swap(t.State)
		defer swap(t.State)
		return s.step(ctx, t)
	}
	return func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return agent.Serve(ctx, s.client, next, step) })
		g.Go(func() error { return s.serveBudget(ctx) })
		return g.Wait()
	}
}

// Claim: a deploy that renames a phase stops the claims in that phase, and loses no answer. With a migration,
// the claim is paid.
func TestOnce_Deploy(t *testing.T) {
	withWaitingClaim(t, func(t *testing.T, o *office) {
		o.stop()
		o.start(nextBuild(o.service))
		o.answer("yes")
		o.Advance(2 * expireAfter)
		o.expectClaim("claim/1", waiting, "")

		o.stop()
		o.start(nextBuild(o.service, agent.Migration{To: "2", Migrate: func(data []byte) ([]byte, error) {
			return bytes.Replace(data, []byte(`"Phase":"waiting"`), []byte(`"Phase":"approving"`), 1), nil
		}}))
		o.Advance(time.Hour)
		c, err := client.RestoreJSON[claim](t.Context(), o.Client().Agent("claim/1"))
		if err != nil || c.Outcome != "paid" {
			t.Errorf("the outcome is %q (%v), want paid", c.Outcome, err)
		}
		o.expectBooks(300)
	})
}

// startMortal starts a worker with a client of its own. kill breaks its connections, so that the cluster sees a
// crash.
func (o *office) startMortal() (kill func()) {
	o.t.Helper()
	alive, kill := context.WithCancel(o.t.Context())
	dial := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := simtest.DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return mortalConn{conn, alive.Done()}, nil
	})
	c, err := simtest.Client(client.Config{
		Endpoints: []string{o.Endpoint(0), o.Endpoint(1), o.Endpoint(2)}, DialOptions: []grpc.DialOption{dial},
	})
	if err != nil {
		o.t.Fatal(err)
	}
	var worker sync.WaitGroup
	worker.Go(func() {
		_ = (&service{partners: o.partners, client: c}).work(alive) // a killed worker may fail
	})
	worker.Go(func() {
		<-alive.Done()
		_ = c.Close() // ends the worker's retries
	})
	o.t.Cleanup(worker.Wait)
	return kill
}

// mortalConn drops all writes once dead is closed.
type mortalConn struct {
	net.Conn
	dead <-chan struct{}
}

func (c mortalConn) Write(b []byte) (int, error) {
	select {
	case <-c.dead:
		return len(b), nil
	default:
		return c.Conn.Write(b)
	}
}

// Claim: each claim is paid once, although workers and the leader die. Method: in virtual time, workers are
// killed at growing times after their start, while the bank pays, and while the payments are booked.
func TestOnce_Kills(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const count, cents = 8, 100
		o := newOffice(t, simtest.StartCluster(t, 3, simtest.InMemory))
		transfers := make(chan struct{}, 100*count)
		o.partners.duringTransfer = func() {
			transfers <- struct{}{}
			time.Sleep(time.Millisecond)
		}
		awaitTransfer := func() {
			for len(transfers) > 0 { // those of earlier workers
				<-transfers
			}
			<-transfers
		}
		o.start(o.service.work)
		o.Eventually("the funds", func() error {
			if b, err := client.RestoreJSON[budget](t.Context(), o.Client().Agent(budgetName)); err != nil || b.Free != funds {
				return errors.Join(errors.New("the budget is empty"), err)
			}
			return nil
		})
		o.stop()

		for i := range count {
			o.send(fmt.Sprint("claim/", i), request{Cents: cents, Text: "hail"})
		}
		for _, life := range []time.Duration{6 * time.Millisecond, 12 * time.Millisecond, 18 * time.Millisecond} {
			kill := o.startMortal()
			time.Sleep(life)
			kill()
			time.Sleep(hawser.DefaultTTL + time.Second)
		}
		o.start(o.service.work)
		o.Restart(o.KillLeader())
		o.awaitPhase(waiting, count)
		o.stop()

		for _, q := range o.questions() {
			if err := o.tryAnswer(q, "yes"); err != nil {
				t.Fatal(err)
			}
		}
		kill := o.startMortal()
		awaitTransfer()
		kill() // the bank has paid, and the worker has not recorded it
		time.Sleep(time.Second)
		kill = o.startMortal()
		awaitTransfer()
		time.Sleep(5 * time.Millisecond)
		kill()
		o.start(o.service.work)
		o.Restart(o.KillLeader())
		o.awaitPhase(closed, count)
		o.expectBooks(count * cents)
	})
}

// awaitPhase waits until n claims are in a phase.
func (o *office) awaitPhase(phase string, n int) {
	o.t.Helper()
	o.Eventually("the phase "+phase, func() error {
		found := 0
		for _, err := range o.Client().Agents(o.t.Context(), "claim", client.HasTags("phase="+phase)) {
			if err != nil {
				return err
			}
			found++
		}
		if found != n {
			return fmt.Errorf("%d of %d claims have reached it", found, n)
		}
		return nil
	})
}
