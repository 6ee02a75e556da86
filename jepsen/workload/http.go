// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/httpclient"
)

// OverHTTP is a workload that also has clients of the HTTP API. They use the same agents as the
// workload's gRPC clients.
type OverHTTP interface {
	Workload

	RunHTTP(ctx context.Context, id int, api *httpclient.Client, rng *rand.Rand)
}

// RunHTTP implements OverHTTP.
func (r *Register) RunHTTP(ctx context.Context, id int, api *httpclient.Client, rng *rand.Rand) {
	agents, known := map[string]*httpclient.Agent{}, map[string]*seen{}
	for ctx.Err() == nil {
		name := r.agent(rng)
		if agents[name] == nil {
			agents[name], known[name] = api.Agent(name), &seen{values: map[uint64]string{}}
		}
		known[name].learn(r.stepHTTP(ctx, id, agents[name], known[name], rng))
		pause(ctx, rng, 30*time.Millisecond)
	}
}

func (r *Register) stepHTTP(ctx context.Context, id int, a *httpclient.Agent, s *seen, rng *rand.Rand) history.Op {
	of := history.Op{Client: id, Agent: a.Name()}
	switch dice := rng.IntN(200); {
	case dice < 56:
		return r.saveHTTP(ctx, of, a, s, rng)
	case dice < 60:
		of.Value = large(rng)
		return r.saveHTTP(ctx, of, a, s, rng)
	case dice < 100:
		head := s.head
		of.Expect = &head
		return r.saveHTTP(ctx, of, a, s, rng)
	case dice < 103 && s.head != 0:
		return r.deleteHTTP(ctx, of, a, s.head)
	case dice < 110 && s.head != 0:
		return r.rollbackHTTP(ctx, of, a, s, rng)
	case dice < 122:
		of.Stale = true
	case dice < 134 && s.revision != 0:
		of.Stale, of.Least = true, s.revision
	case dice < 170 && s.head != 0:
		of.Number = r.site.anyVersion(rng, s.head)
	}
	return r.restoreHTTP(ctx, of, a)
}

// saveHTTP saves a state, sometimes as a delta. The save is conditional if op.Expect is set or the
// agent has not been seen.
func (r *Register) saveHTTP(ctx context.Context, op history.Op, a *httpclient.Agent, s *seen, rng *rand.Rand) history.Op {
	if op.Expect == nil && !a.Seen() {
		op.Expect = new(uint64)
	}
	return save(ctx, r.recorder, op, func(ctx context.Context, state []byte) (hawser.Version, error) {
		if op.Expect != nil && rng.IntN(2) == 0 {
			if base, ok := s.values[*op.Expect]; ok {
				return a.SaveDelta(ctx, content(op.Agent, base), state, *op.Expect)
			}
		}
		return a.Save(ctx, state, op.Expect)
	})
}

func (r *Register) deleteHTTP(ctx context.Context, op history.Op, a *httpclient.Agent, head uint64) history.Op {
	op.Kind, op.Expect = history.Delete, &head
	return write(ctx, r.recorder, op, func(ctx context.Context) (hawser.Version, error) { return hawser.Version{}, a.Delete(ctx, head) })
}

func (r *Register) rollbackHTTP(ctx context.Context, op history.Op, a *httpclient.Agent, s *seen, rng *rand.Rand) history.Op {
	head := s.head
	op.Number = r.site.anyVersion(rng, head)
	value, ok := s.values[op.Number]
	if !ok {
		return r.restoreHTTP(ctx, op, a)
	}
	op.Kind, op.Value, op.Expect = history.Rollback, value, &head
	return write(ctx, r.recorder, op, func(ctx context.Context) (hawser.Version, error) { return a.Rollback(ctx, op.Number, head) })
}

func (r *Register) restoreHTTP(ctx context.Context, of history.Op, a *httpclient.Agent) history.Op {
	consistency := ""
	switch {
	case of.Least != 0:
		consistency = fmt.Sprint("revision=", of.Least)
	case of.Stale:
		consistency = "stale"
	}
	return readBy(ctx, r.recorder, of, func(ctx context.Context) (history.Op, []byte, error) {
		got, err := a.Restore(ctx, of.Number, consistency)
		return history.Op{Version: got.Number, Revision: got.Revision}, got.State, err
	})
}

// claimHTTP claims an agent and records the renewals of its lease.
func claimHTTP(ctx context.Context, r *history.Recorder, w Workload, id int, api *httpclient.Client, agent string) (*httpclient.Claim, error) {
	const ttl = time.Second
	return api.Claim(ctx, agent, ttl, func(lease string, sent time.Time) {
		now := r.Now()
		r.Add(history.Op{
			Client: id, Kind: history.Renew, Agent: w.Name() + "/", Value: lease, TTL: ttl, Stale: true, Call: now - time.Since(sent), Return: now, Outcome: history.OK,
		})
	})
}

// RunHTTP implements OverHTTP.
func (c *Claims) RunHTTP(ctx context.Context, id int, api *httpclient.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		agent := nameIn(c, rng.IntN(claimed))
		if rng.IntN(4) == 0 {
			c.takeHTTP(ctx, id, api.Agent(agent), rng)
		} else if claim, err := claimHTTP(ctx, c.recorder, c, id, api, agent); err == nil {
			c.holdHTTP(ctx, id, claim, rng)
		}
		pause(ctx, rng, 200*time.Millisecond)
	}
}

// takeHTTP ends the current claim of an agent by a handover or an unclaim.
func (c *Claims) takeHTTP(ctx context.Context, id int, a *httpclient.Agent, rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	if rng.IntN(3) > 0 {
		if waiters, err := a.Waiters(ctx); err == nil {
			c.handOverBy(id, a.Name(), waiters, rng, func(to, reason string) (hawser.Revision, error) { return 0, a.HandOver(ctx, to, reason) })
		}
		return
	}
	op := c.recorder.Begin(history.Op{Client: id, Kind: history.Unclaim, Agent: a.Name(), Value: fmt.Sprintf("c%d-%d", id, c.recorder.Next())})
	defer c.recorder.End(op)
	op.Outcome, op.Error = outcome(a.Unclaim(ctx, op.Value))
}

func (c *Claims) holdHTTP(ctx context.Context, id int, claim *httpclient.Claim, rng *rand.Rand) {
	saving := history.Op{Client: id, Agent: claim.Name(), Epoch: epochOf(claim)}
	send := func(ctx context.Context, state []byte) (hawser.Version, error) { return claim.Save(ctx, state, nil) }
	end := own(ctx, c.recorder, id, claim.Name(), claim)
	for range rng.IntN(20) {
		if !claim.Sure() || ctx.Err() != nil {
			break
		}
		save(ctx, c.recorder, saving, send)
		pause(ctx, rng, 50*time.Millisecond)
	}
	end() // record the end before another client can own the agent
	if err := release(ctx, claim); err == nil && rng.IntN(3) == 0 {
		saving.Deposed = true
		save(ctx, c.recorder, saving, send)
	}
}

// RunHTTP implements OverHTTP.
func (e *Effects) RunHTTP(ctx context.Context, id int, api *httpclient.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		name, owned := e.choose(rng)
		if owned {
			e.holdHTTP(ctx, id, api, name, rng)
		} else if a := api.Agent(name); a.Fetch(ctx) == nil {
			e.runHTTP(ctx, id, a, rng)
		}
		pause(ctx, rng, 100*time.Millisecond)
	}
}

func (e *Effects) holdHTTP(ctx context.Context, id int, api *httpclient.Client, name string, rng *rand.Rand) {
	claiming, cancel := context.WithTimeout(ctx, callTime)
	claim, err := claimHTTP(claiming, e.recorder, e, id, api, name)
	cancel()
	if err != nil {
		return
	}
	for range 1 + rng.IntN(8) {
		if claim.Sure() && ctx.Err() == nil {
			e.runHTTP(ctx, id, claim.Agent, rng)
		}
	}
	if release(ctx, claim) != nil || rng.IntN(3) > 0 {
		return
	}
	op := e.begin(history.Op{Client: id, Kind: history.Begin, Agent: name, Effect: fmt.Sprintf("ask-late-%d", e.recorder.Next()), Deposed: true})
	defer e.recorder.End(op)
	late, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	_, err = claim.BeginEffect(late, op.Effect, hawser.OnUnknownAsk.String())
	op.Outcome, op.Error = outcome(err)
}

// runHTTP begins an effect, runs it if the cluster permits, and records its result, alone or with a
// save.
func (e *Effects) runHTTP(ctx context.Context, id int, a *httpclient.Agent, rng *rand.Rand) {
	begun := e.beginHTTP(ctx, id, a, rng)
	if begun.Key == "" {
		return
	}
	paying, cancel := context.WithTimeout(ctx, callTime)
	receipt, err := e.pay(paying, begun, rng)
	cancel()
	failed := ""
	switch {
	case err == nil:
	case errors.Is(err, errRefused):
		failed = err.Error()
	default:
		return // the outcome is unknown
	}
	if failed == "" && rng.IntN(2) == 0 {
		op := history.Op{Client: id, Agent: a.Name(), Effect: begun.Effect, Values: []string{string(receipt)}}
		save(ctx, e.recorder, op, func(ctx context.Context, state []byte) (hawser.Version, error) {
			return a.SaveWithEffect(ctx, state, begun.Effect, string(receipt))
		})
		return
	}
	op := e.begin(history.Op{Client: id, Kind: history.Finish, Agent: a.Name(), Effect: begun.Effect, Value: string(receipt)})
	defer e.recorder.End(op)
	if failed != "" {
		op.Value = check.FailedEnd
	}
	finishing, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	op.Outcome, op.Error = outcome(a.FinishEffect(finishing, begun.Effect, string(receipt), failed))
}

// beginHTTP begins an effect. The returned operation has a key if the caller must run the effect.
func (e *Effects) beginHTTP(ctx context.Context, id int, a *httpclient.Agent, rng *rand.Rand) history.Op {
	effect := e.effect(a.Name(), rng)
	op := e.begin(history.Op{Client: id, Kind: history.Begin, Agent: a.Name(), Effect: effect})
	defer e.recorder.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	is, err := a.BeginEffect(ctx, effect, policyOf(effect).String())
	op.Outcome, op.Error = outcome(err)
	switch {
	case err != nil:
	case is.Run:
		op.Key = is.Key
	case is.State == hawser.EffectDone.String():
		op.Value = is.Result
	case is.State == hawser.EffectFailed.String():
		op.Value = check.FailedEnd
	}
	return *op
}
