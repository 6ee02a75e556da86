// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/erasure"
)

type program struct {
	db           *client.Client
	a            *client.Agent
	timeout, ttl time.Duration

	mu sync.Mutex
	// calls counts how often each piece of the program's own code has run. It is guarded by mu.
	calls map[string]int
}

var functions = map[string]func(*program, context.Context) (any, error){
	"load":              (*program).load,
	"save":              (*program).save,
	"save_large":        (*program).saveLarge,
	"save_all":          (*program).saveAll,
	"rollback":          (*program).rollback,
	"fork":              func(p *program, ctx context.Context) (any, error) { return number(p.a.Fork(ctx, "fork")) },
	"pin":               func(p *program, ctx context.Context) (any, error) { return number(p.a.Pin(ctx, 1)) },
	"remove":            func(p *program, ctx context.Context) (any, error) { return true, p.a.RemoveVersions(ctx, 1) },
	"delete":            func(p *program, ctx context.Context) (any, error) { return true, p.a.Delete(ctx) },
	"purge":             func(p *program, ctx context.Context) (any, error) { return true, p.a.Delete(ctx, client.Purge()) },
	"erase":             func(p *program, ctx context.Context) (any, error) { return erasure.Erase(ctx, p.db, "a") },
	"undelete":          func(p *program, ctx context.Context) (any, error) { return number(p.a.Undelete(ctx)) },
	"unclaim":           func(p *program, ctx context.Context) (any, error) { return true, p.a.Unclaim(ctx, "a test") },
	"resolve_effect":    (*program).resolveEffect,
	"set_retention":     (*program).setRetention,
	"remove_retention":  func(p *program, ctx context.Context) (any, error) { return p.db.RemoveRetention(ctx, "b") },
	"observe":           (*program).observe,
	"send":              (*program).send,
	"effect":            (*program).effect,
	"forget_effects":    (*program).forgetEffects,
	"lock":              (*program).lock,
	"shared_lock":       (*program).sharedLock,
	"watch":             (*program).watch,
	"follow":            (*program).follow,
	"transact":          func(p *program, ctx context.Context) (any, error) { return p.transact(ctx, nil) },
	"decide":            (*program).decide,
	"step":              (*program).step,
	"run":               (*program).run,
	"ask":               (*program).ask,
	"send_question":     (*program).sendQuestion,
	"withdraw_question": (*program).withdrawQuestion,
	"vote":              (*program).vote,
	"serve":             (*program).serve,
	"served_vote":       (*program).servedVote,
	"memory_vote":       (*program).memoryVote,
	"unclaimed_vote":    (*program).unclaimedVote,
	"pool":              (*program).pool,
}

func (p *program) count(name string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls[name]++
	return p.calls[name]
}

func number(v hawser.Version, err error) (any, error) { return v.Number, err }

// nextWrite claims and saves the agent, and keeps the claim.
func (p *program) nextWrite(ctx context.Context) (any, error) {
	own, err := p.a.Claim(ctx, client.TTL(p.ttl))
	if err != nil {
		return nil, err
	}
	if _, err := own.Restore(ctx); err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return nil, err
	}
	return number(own.SaveJSON(ctx, state{N: 100}))
}

func (p *program) load(ctx context.Context) (any, error) { return client.RestoreJSON[state](ctx, p.a) }

func (p *program) save(ctx context.Context) (any, error) {
	return p.saveBytes(ctx, []byte(`{"n":3}`))
}

func (p *program) saveLarge(ctx context.Context) (any, error) {
	data := make([]byte, 300_000)
	if _, err := rand.NewChaCha8([32]byte{}).Read(data); err != nil {
		return nil, err
	}
	return p.saveBytes(ctx, data)
}

func (p *program) saveBytes(ctx context.Context, data []byte) (any, error) {
	if _, err := p.a.Restore(ctx); err != nil {
		return nil, err
	}
	return number(p.a.Save(ctx, data))
}

func (p *program) saveAll(ctx context.Context) (any, error) {
	var saves []client.Saving
	for _, agent := range []*client.Agent{p.a, p.db.Agent("b")} {
		if _, err := agent.Restore(ctx); err != nil {
			return nil, err
		}
		saves = append(saves, client.SaveOf(agent, []byte(`{"n":3}`)))
	}
	versions, err := p.db.SaveAll(ctx, saves...)
	if err != nil {
		return nil, err
	}
	return []uint64{versions[0].Number, versions[1].Number}, nil
}

func (p *program) rollback(ctx context.Context) (any, error) {
	if _, err := p.a.Restore(ctx); err != nil {
		return nil, err
	}
	return number(p.a.Rollback(ctx, 1))
}

func (p *program) resolveEffect(ctx context.Context) (any, error) {
	e, err := p.a.ResolveEffect(ctx, "e", client.Resolution{State: hawser.EffectRetry, Reason: "a test", Force: true})
	return e.State.String(), err
}

func (p *program) setRetention(ctx context.Context) (any, error) {
	return p.db.SetRetention(ctx, "b", hawser.Retention{KeepLast: 5})
}

func (p *program) observe(ctx context.Context) (any, error) {
	return p.a.ObserveMetrics(ctx, map[string]float64{"latency": 200})
}

func (p *program) send(ctx context.Context) (any, error) {
	sender := p.db.Sender()
	var numbers []uint64
	for _, text := range []string{"one", "two"} {
		m, err := sender.Send(ctx, "a", []byte(text))
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, m.Number)
	}
	return numbers, sender.Close(ctx)
}

func (p *program) pay(context.Context, string) ([]byte, error) {
	return fmt.Append(nil, p.count("effect")), nil
}

func (p *program) effect(ctx context.Context) (any, error) {
	var results []string
	for range 2 {
		result, err := p.a.Effect(ctx, "e", hawser.OnUnknownAsk, p.pay)
		if err != nil {
			return nil, err
		}
		results = append(results, string(result))
	}
	return results, nil
}

func (p *program) forgetEffects(ctx context.Context) (any, error) {
	if _, err := p.effect(ctx); err != nil {
		return nil, err
	}
	if _, err := p.save(ctx); err != nil {
		return nil, err
	}
	return p.a.ForgetEffects(ctx, p.a.Head())
}

func (p *program) lock(ctx context.Context) (any, error) { return p.lockWith(ctx, client.TTL(p.ttl)) }

// sharedLock keeps its lease, so only the client can release the lock.
func (p *program) sharedLock(ctx context.Context) (any, error) {
	lease, err := p.db.OpenLease(ctx, p.ttl)
	if err != nil {
		return nil, err
	}
	return p.lockWith(ctx, client.Under(lease))
}

func (p *program) lockWith(ctx context.Context, option client.HoldOption) (any, error) {
	lock, err := p.db.Lock(ctx, "l", option)
	if err != nil {
		return nil, err
	}
	return true, lock.Release(ctx)
}

func (p *program) watch(ctx context.Context) (any, error) {
	hasLoaded := false
	for batch, err := range p.db.Watch(ctx, client.Name("b"), client.Kinds(hawser.EventVersionSaved)) {
		if err != nil {
			return nil, err
		}
		if len(batch.Events) > 0 {
			return batch.Events[0].Number, nil
		}
		if !hasLoaded {
			hasLoaded = true
			if _, err := p.load(ctx); err != nil {
				return nil, err
			}
		}
	}
	return nil, errors.New("the watch has ended")
}

func (p *program) follow(ctx context.Context) (any, error) {
	var events []string
	for e, err := range p.db.Agent("b").FollowStream(ctx) {
		if err != nil {
			return nil, err
		}
		events = append(events, e.Type.String()+" "+string(e.Value))
	}
	return events, nil
}

func (p *program) transact(ctx context.Context, decide func(context.Context, hawser.TxnInfo) error) (any, error) {
	tasks := []client.TxnTask{{Agent: "p", Payload: []byte("1")}}
	info, err := p.db.Transact(ctx, client.Txn{Participants: tasks, Timeout: p.timeout, Decide: decide})
	return []any{info.State.String(), info.Repeated}, err
}

func (p *program) decide(ctx context.Context) (any, error) {
	return p.transact(ctx, func(context.Context, hawser.TxnInfo) error { return nil })
}
