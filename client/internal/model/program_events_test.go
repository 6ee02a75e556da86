// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package model_test

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// hasPrivatePart reports whether JSON would lose a part of a generated value.
func hasPrivatePart(value any) bool { return strings.Contains(fmt.Sprintf("%+v", value), "part:") }

// isRefusal reports whether err refuses a value, and names its private part.
func isRefusal(err error) bool {
	return errors.Is(err, hawser.ErrInvalid) && strings.Contains(err.Error(), ".part")
}

// changeState checks that the next owner gets the state that a step has left, or that the step fails.
func (p *program[S]) changeState() {
	value, first := p.generate(p.rng), p.process
	change := func(_ context.Context, t *agent.Turn[S]) error {
		*t.State = value
		return nil
	}
	if hasPrivatePart(value) {
		p.assign(change)
		p.await("the refusal of the state", func() bool {
			_, failures := first.reported()
			return slices.ContainsFunc(failures, isRefusal)
		})
		p.task.Store(nil)
		p.restart()
		return
	}
	p.do("the change of the state", change)
	p.restart()
	var restored atomic.Value
	p.do("the next owner", func(_ context.Context, t *agent.Turn[S]) error {
		restored.Store(fmt.Sprint(*t.State))
		return nil
	})
	p.checkRestored("a step", value, restored.Load())
}

// saveJSON is like changeState for a direct save.
func (p *program[S]) saveJSON() {
	value, name := p.generate(p.rng), p.newName()
	v, err := client.SaveJSON(p.t.Context(), p.dial().client.Agent(name), value)
	if hasPrivatePart(value) {
		if !isRefusal(err) {
			p.t.Fatalf("SaveJSON of %#v returned %v, want a refusal", value, err)
		}
		return
	}
	p.check(v, err)
	restored, err := client.RestoreJSON[S](p.t.Context(), p.dial().client.Agent(name))
	p.check(restored, err)
	p.checkRestored("SaveJSON", value, restored)
}

func (p *program[S]) checkRestored(by string, saved, restored any) {
	if fmt.Sprint(saved) != fmt.Sprint(restored) {
		p.t.Fatalf("%s saved %#v, and a restore returned %v", by, saved, restored)
	}
}

// failElsewhere checks that a step's error about another agent or lock reaches the program, and is no
// loss of ownership.
func (p *program[S]) failElsewhere() {
	p.restart()
	ctx, name, proc := p.t.Context(), p.newName(), p.process
	p.check(p.outside.Agent(name).Save(ctx, nil))
	save := proc.client.Agent(name).Save // a conflict, or a fence once the agent is claimed
	if p.rng.IntN(3) > 0 {
		former, err := proc.client.Agent(name).Claim(ctx)
		p.check(former, err)
		p.check(nil, former.Release(ctx))
		save = pick(p.rng, save, former.Save)
	}
	p.assign(func(ctx context.Context, _ *agent.Turn[S]) error {
		_, err := save(ctx, nil)
		return fmt.Errorf("publish: %w", err)
	})
	p.await("the report of a step's error about another agent", func() bool {
		_, failures := proc.reported()
		_, isStep := errors.AsType[*agent.StepError](errors.Join(failures...))
		return isStep
	})
	if proc.losses.Load() > 0 {
		p.t.Fatal("a step's error about another agent counted as a loss of ownership")
	}
	if p.runner == "RunPool" {
		p.awaitUnhealthy(member, "publish")
	}
	p.task.Store(nil)
	p.restart()
}

// loseClaim checks that a step is repeated if it fails because its own claim has just ended.
func (p *program[S]) loseClaim() {
	var revoke sync.Once
	saves, id := p.rng.IntN(2) == 0, p.newName()
	p.do("the repetition of a fenced step", func(ctx context.Context, t *agent.Turn[S]) (err error) {
		revoke.Do(func() { err = p.outside.Agent(member).Unclaim(context.WithoutCancel(ctx), "a test") })
		switch {
		case err != nil:
			p.t.Error(err)
		case saves:
			_, err = t.Save(ctx)
		default:
			_, err = t.Effect(ctx, id, hawser.OnUnknownRetry, func(context.Context, string) ([]byte, error) { return nil, nil })
		}
		return err
	})
}

// pay checks that each of a step's equal transactions commits once, wherever errors or the loss of the claim
// interrupt the step.
func (p *program[S]) pay() {
	txn := client.Txn{Participants: []client.TxnTask{{Agent: p.startParticipant()}}}
	payments := make([]agent.Step[S], 1+p.rng.IntN(5))
	interruptions := make([]sync.Once, len(payments))
	c := p.dial().client
	var commits sync.Map
	pay := func(ctx context.Context, _ string) ([]byte, error) {
		info, err := c.Transact(ctx, txn)
		if err == nil {
			commits.Store(info.ID, true)
		}
		return nil, err
	}
	for i := range payments {
		effect, losesClaim := pick(p.rng, "", p.newName()), p.rng.IntN(3) == 0
		payments[i] = func(ctx context.Context, t *agent.Turn[S]) (err error) {
			if effect == "" {
				_, err = pay(ctx, "")
			} else {
				_, err = t.Effect(ctx, effect, hawser.OnUnknownRetry, pay)
			}
			interruptions[i].Do(func() {
				err = hawser.ErrUnavailable
				if losesClaim {
					err = errors.Join(err, p.outside.Agent(member).Unclaim(context.WithoutCancel(ctx), "a test"))
				}
			})
			return err
		}
	}
	p.do("the payments", func(ctx context.Context, t *agent.Turn[S]) error {
		for _, payment := range payments {
			if err := payment(ctx, t); err != nil {
				return err
			}
		}
		return nil
	})
	got := 0
	for range commits.Range {
		got++
	}
	if got != len(payments) {
		p.t.Fatalf("%d payments have made %d commits", len(payments), got)
	}
	p.restart() // later events expect a process that has reported nothing
}

// blockCallback checks that an agent is unhealthy, with the reason, while Commit or Rollback fails or
// does not return.
func (p *program[S]) blockCallback() {
	name, txn := member, client.Txn{ID: p.newName()}
	if p.runner == "Serve" || p.rng.IntN(4) == 0 {
		name = p.startParticipant()
	}
	repaired, repair := context.WithCancel(p.t.Context())
	defer repair()
	defer p.callback.Store(nil)
	reason, hangs := "the ledger is locked", p.rng.IntN(3) == 0
	p.callback.Store(new(func(context.Context) error {
		if hangs {
			<-repaired.Done()
		}
		return errors.New(reason)
	}))
	txn.Participants = []client.TxnTask{{Agent: name}}
	decision := pick(p.rng, nil, errors.New("abort"))
	txn.Decide = func(context.Context, hawser.TxnInfo) error { return decision }
	if _, err := p.outside.Transact(p.t.Context(), txn); (err == nil) != (decision == nil) {
		p.t.Fatalf("the transaction returned %v after the decision %v", err, decision)
	}
	if p.awaitUnhealthy(name, txn.ID); !hangs {
		p.awaitUnhealthy(name, reason)
	}
	if !hangs && name == member && decision == nil {
		p.checkStop()
	}
	p.callback.Store(nil)
	repair()
	p.awaitOwner("the end of the problem", name, func(h hawser.InstanceHealth) bool { return h.Report.Problem == "" })
}

// checkStop checks that the process stops without an error when it is asked to, and starts another one.
func (p *program[S]) checkStop() {
	var stopped atomic.Bool
	proc := p.process
	go func() {
		proc.stop()
		stopped.Store(true)
	}()
	p.await("a blocked agent to stop", stopped.Load)
	if _, failures := proc.reported(); len(failures) > 0 {
		p.t.Fatalf("the stop has failed: %v", failures)
	}
	p.process = p.start()
}

// startParticipant starts an agent that uses Claim.Participate, and returns its name.
func (p *program[S]) startParticipant() string {
	name := p.newName()
	claim, err := p.dial().client.Agent(name).Claim(p.t.Context(), client.Reports(pick(p.rng, nil, new(client.Reporter))))
	p.check(claim, err)
	prepare := func(context.Context, client.TxnRequest) ([]byte, error) { return []byte("1"), nil }
	var running sync.WaitGroup
	running.Go(func() {
		claim.Participate(p.t.Context(), client.Participant{Prepare: prepare, Commit: p.commit, Rollback: p.rollback})
	})
	p.t.Cleanup(running.Wait)
	return name
}

func (p *program[S]) awaitUnhealthy(name, reason string) {
	p.awaitOwner("a blocked agent to become unhealthy because of "+reason, name, func(h hawser.InstanceHealth) bool {
		return h.State == hawser.HealthUnhealthy && strings.Contains(strings.Join(h.Reasons, " "), reason)
	})
}

func (p *program[S]) awaitOwner(what, name string, is func(hawser.InstanceHealth) bool) {
	p.await(what, func() bool {
		instances, err := p.outside.Agent(name).Health(p.t.Context())
		return err == nil && len(instances) > 0 && is(instances[0])
	})
}

// waitThroughOutage checks that a wait for a claim or lock ends only with its grant.
func (p *program[S]) waitThroughOutage() {
	type releaser interface{ Release(context.Context) error }
	ctx, cancel := context.WithTimeout(p.t.Context(), 3*time.Minute)
	defer cancel()
	name, isLock := p.newName(), p.rng.IntN(2) == 0
	acquire := func(c *client.Client, ttl time.Duration) (releaser, error) {
		if isLock {
			return c.Lock(ctx, name, client.TTL(ttl))
		}
		return c.Agent(name).Claim(ctx, client.TTL(ttl))
	}
	held, err := acquire(p.outside, time.Hour)
	p.check(held, err)
	waiter, ended := p.dial().client, make(chan error, 1)
	go func() {
		_, err := acquire(waiter, hawser.DefaultTTL)
		ended <- err
	}()
	time.Sleep(time.Second)
	p.cluster.Freeze(0)
	time.Sleep(pick(p.rng, time.Second, 5*time.Second, 20*time.Second))
	p.cluster.Mend()
	if len(ended) > 0 {
		p.t.Fatalf("an outage ended a wait: %v", <-ended)
	}
	p.await("the release", func() bool { return held.Release(ctx) == nil })
	if err := <-ended; err != nil {
		p.t.Fatalf("an outage ended a wait: %v", err)
	}
}

// loseResponse checks that a write succeeds exactly once if its first response is lost, however many
// versions its handle has missed.
func (p *program[S]) loseResponse() {
	var armed atomic.Bool
	c := p.dial(grpc.WithChainUnaryInterceptor(
		func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			err := invoke(ctx, method, req, reply, conn, opts...)
			if slices.Contains([]string{"Save", "SaveAll", "Rollback", "Fork"}, path.Base(method)) && armed.Swap(false) {
				return status.Error(codes.Unavailable, "the connection broke")
			}
			return err
		})).client
	ctx, name := p.t.Context(), p.newName()
	a, writer := c.Agent(name), p.outside.Agent(name)
	p.check(writer.Save(ctx, nil))
	if p.rng.IntN(2) == 0 {
		p.check(a.Restore(ctx))
	}
	for range p.rng.IntN(3 * hawser.IdempotencyWindow) {
		p.check(writer.Save(ctx, nil))
	}
	armed.Store(true)
	_, err := pick(p.rng,
		func() (any, error) { return a.Save(ctx, nil, client.Overwrite()) },
		func() (any, error) { return a.Rollback(ctx, writer.Head(), client.Overwrite()) },
		func() (any, error) { return c.SaveAll(ctx, client.SaveOf(a, nil, client.Overwrite())) },
		func() (any, error) {
			p.check(nil, writer.Delete(ctx))
			return c.Agent(member).Fork(ctx, name)
		},
	)()
	_, before := writer.Seen()
	if after, showErr := writer.Show(ctx); err != nil || showErr != nil || armed.Load() || after.Head != before+1 {
		p.t.Fatalf("a retried write moved the agent from version %d to %d: %v", before, after.Head, errors.Join(err, showErr))
	}
}

// deploy checks that an old process leaves an agent with a newer schema to a new process.
func (p *program[S]) deploy() {
	p.restart()
	old := p.process
	p.schema = p.newName()
	p.check(p.outside.Agent(member).Save(p.t.Context(), []byte("null"), client.Schema(p.schema), client.Overwrite(), client.Force()))
	p.assign(nil)
	p.await("a SchemaError", func() bool {
		_, failures := old.reported()
		_, isSchema := errors.AsType[*agent.SchemaError](errors.Join(failures...))
		return isSchema
	})
	if p.runner == "Serve" { // the cluster may offer each retry to the old process
		old.stop()
	}
	p.process = p.start()
	p.do("a new process to get the agent from an old one", nil)
	old.stop()
}
