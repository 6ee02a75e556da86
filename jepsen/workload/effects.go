// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Effects is a workload in which agents pay at an external server that records every request. The
// agents are sometimes rolled back or forked, and then pay again under the same effect IDs.
type Effects struct {
	recorder *history.Recorder
	site     Site
	forks    atomic.Int64

	mu sync.Mutex
	// agents lists the existing agents, and used holds the effects that clients have tried to begin
	// for each. Both are guarded by mu.
	agents []string
	used   map[string]map[string]bool
	// receipts maps the key of a payment to its receipt. It is guarded by mu.
	receipts map[string]string
}

const (
	// payers is the initial number of agents that make payments. Clients use the second half of
	// these agents under a claim, and the first half without one.
	payers = 4
	// maxForks is the max number of forks.
	maxForks = 8
	// Each agent chooses its effects from a small set of IDs. The constant payments is the size of
	// the set, and paymentsLast is the time after which the agent moves to a new set.
	paymentsLast = 4 * time.Second
	payments     = 8
)

// policyOf returns the policy encoded in an effect's ID, so that all callers use the same one.
func policyOf(effect string) hawser.EffectPolicy {
	switch name, _, _ := strings.Cut(effect, "-"); name {
	case hawser.OnUnknownRetry.String():
		return hawser.OnUnknownRetry
	case hawser.OnUnknownSkip.String():
		return hawser.OnUnknownSkip
	}
	return hawser.OnUnknownAsk
}

// These are the errors of the payment server. errRefused means that the server made no payment.
// errNoAnswer means that the outcome is unknown.
var (
	errRefused  = errors.New("the payment was refused")
	errNoAnswer = errors.New("the payment server did not answer")
)

// payer is an agent or a claim that can run effects.
type payer interface {
	worker
	Effect(
		ctx context.Context, id string, policy hawser.EffectPolicy, run func(ctx context.Context, key string) ([]byte, error), opts ...client.EffectOption,
	) ([]byte, error)
	BeginEffect(ctx context.Context, id string, policy hawser.EffectPolicy, opts ...client.EffectOption) (hawser.Effect, bool, error)
	Rollback(ctx context.Context, number uint64, opts ...client.WriteOption) (hawser.Version, error)
}

// Name implements Workload.
func (*Effects) Name() string { return "effects" }

// Together implements Together.
func (*Effects) Together() {}

// Prepare implements Workload.
func (e *Effects) Prepare(ctx context.Context, conn *client.Client) (err error) {
	e.used, e.receipts = map[string]map[string]bool{}, map[string]string{}
	e.agents, err = create(ctx, e.recorder, conn, e, payers, func(i int) string { return nameIn(e, i) })
	return err
}

// Run implements Workload.
func (e *Effects) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		name, owned := e.choose(rng)
		a := conn.Agent(name)
		if owned {
			e.hold(ctx, id, a, rng)
		} else {
			e.act(ctx, id, a, a, rng)
		}
		if rng.IntN(30) == 0 {
			e.fork(ctx, id, conn, rng)
		}
		pause(ctx, rng, 100*time.Millisecond)
	}
}

func (e *Effects) choose(rng *rand.Rand) (name string, owned bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	i := rng.IntN(len(e.agents))
	return e.agents[i], i >= payers/2 && i < payers
}

// effect returns the ID of a random effect. The set of IDs changes every paymentsLast. effect
// usually chooses from the current set, and sometimes from an earlier set.
func (e *Effects) effect(agent string, rng *rand.Rand) string {
	days := int(e.recorder.Now() / paymentsLast)
	if rng.IntN(5) == 0 {
		days = rng.IntN(days + 1)
	}
	n := days*payments + rng.IntN(payments)
	effect := fmt.Sprintf("%s-%d", hawser.EffectPolicy(1+n%3), n)
	e.use(agent, effect)
	return effect
}

func (e *Effects) use(agent, effect string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.used[agent] == nil {
		e.used[agent] = map[string]bool{}
	}
	e.used[agent][effect] = true
}

// hold owns an agent for a while, or until the claim is lost. It sometimes tries to begin an
// effect after the release, which must fail.
func (e *Effects) hold(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	claiming, cancel := context.WithTimeout(ctx, callTime)
	own, err := a.Claim(claiming, client.TTL(time.Second))
	cancel()
	if err != nil {
		return
	}
	for range 1 + rng.IntN(8) {
		if own.Err() != nil || ctx.Err() != nil {
			break
		}
		e.act(ctx, id, a, own, rng)
		pause(ctx, rng, 50*time.Millisecond)
	}
	releasing, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTime)
	defer cancel()
	if err := own.Release(releasing); err != nil || rng.IntN(3) > 0 {
		return // on failure, the claim expires with its TTL
	}
	op := e.begin(history.Op{Client: id, Kind: history.Begin, Agent: a.ID().Name, Effect: fmt.Sprintf("ask-late-%d", e.recorder.Next()), Deposed: true})
	defer e.recorder.End(op)
	_, _, err = a.BeginEffect(releasing, op.Effect, hawser.OnUnknownAsk, client.WithFence(own.Fence().Token))
	op.Outcome, op.Error = outcome(err)
}

func (e *Effects) begin(op history.Op) *history.Op {
	e.use(op.Agent, op.Effect)
	return e.recorder.Begin(op)
}

// act performs one random operation.
func (e *Effects) act(ctx context.Context, id int, a *client.Agent, by payer, rng *rand.Rand) {
	name := a.ID().Name
	switch dice := rng.IntN(100); {
	case dice < 55:
		e.run(ctx, id, a, by, rng)
	case dice < 75:
		e.runAndSave(ctx, id, name, by, rng)
	case dice < 88:
		overwrite(ctx, e.recorder, history.Op{Client: id, Agent: name}, by)
	default:
		e.goBack(ctx, id, name, by, rng)
	}
}

// run runs an effect and records its result. It sometimes tries to overwrite the result, which must
// fail.
func (e *Effects) run(ctx context.Context, id int, a *client.Agent, by payer, rng *rand.Rand) {
	effect := e.effect(a.ID().Name, rng)
	op := e.begin(history.Op{Client: id, Kind: history.Run, Agent: a.ID().Name, Effect: effect})
	calling, cancel := context.WithTimeout(ctx, callTime)
	result, err := by.Effect(calling, effect, policyOf(effect), func(ctx context.Context, key string) ([]byte, error) {
		op.Key = key
		return e.pay(ctx, *op, rng)
	})
	cancel()
	switch {
	case errors.Is(err, errRefused) && hawser.CodeOf(err) == hawser.CodeInternal: // the failure is recorded in the journal
		op.Outcome, op.Value = history.OK, check.FailedEnd
	default:
		setResult(op, result, err)
	}
	e.recorder.End(op)
	if op.Outcome == history.OK && rng.IntN(10) == 0 {
		e.forge(ctx, id, a, effect)
	}
}

// setResult sets the outcome of op from the result of an effect.
func setResult(op *history.Op, result []byte, err error) {
	switch {
	case err == nil:
		op.Outcome, op.Value = history.OK, string(result)
	case errors.Is(err, hawser.ErrEffectFailed):
		op.Outcome, op.Value = history.OK, check.FailedEnd
	case op.Key != "": // the effect ran, and its result may or may not have been recorded
		op.Outcome, op.Error = history.Unknown, err.Error()
	default:
		op.Outcome, op.Error = outcome(err)
	}
}

// forge tries to record a different result for a finished effect. For a claimed agent, the call is
// refused in any case.
func (e *Effects) forge(ctx context.Context, id int, a *client.Agent, effect string) {
	op := e.begin(history.Op{
		Client: id, Kind: history.Finish, Agent: a.ID().Name, Effect: effect, Value: fmt.Sprintf("forged-%d", e.recorder.Next()),
	})
	defer e.recorder.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	_, err := a.FinishEffect(ctx, effect, []byte(op.Value))
	op.Outcome, op.Error = outcome(err)
}

// runAndSave runs an effect and records its result with a save.
func (e *Effects) runAndSave(ctx context.Context, id int, name string, by payer, rng *rand.Rand) {
	receipt := e.beginAndPay(ctx, id, name, by, rng)
	if receipt.Value == "" {
		return
	}
	op := history.Op{Client: id, Agent: name, Effect: receipt.Effect, Values: []string{receipt.Value}}
	overwrite(ctx, e.recorder, op, by, client.EffectDone(receipt.Effect, []byte(receipt.Value)))
}

// beginAndPay begins an effect, and pays if the cluster permits. It returns the receipt of a
// successful payment.
func (e *Effects) beginAndPay(ctx context.Context, id int, name string, by payer, rng *rand.Rand) (receipt history.Op) {
	effect := e.effect(name, rng)
	op := e.begin(history.Op{Client: id, Kind: history.Begin, Agent: name, Effect: effect})
	defer e.recorder.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	is, run, err := by.BeginEffect(ctx, effect, policyOf(effect))
	if op.Outcome, op.Error = outcome(err); err != nil {
		return history.Op{}
	}
	if !run {
		op.Value = resultOf(is)
		return history.Op{}
	}
	op.Key = is.Key
	receipt = *op
	if result, err := e.pay(ctx, *op, rng); err == nil {
		receipt.Value = string(result)
	}
	return receipt
}

// resultOf returns the result of an effect, or "" if it is unfinished.
func resultOf(e hawser.Effect) string {
	switch e.State {
	case hawser.EffectDone:
		return string(e.Result)
	case hawser.EffectFailed:
		return check.FailedEnd
	case hawser.EffectOpen, hawser.EffectRetry:
	}
	return ""
}

// pay simulates the payment server. It may be slow, refuse, or pay without responding. It
// deduplicates by key only for effects with the retry policy.
func (e *Effects) pay(ctx context.Context, by history.Op, rng *rand.Rand) ([]byte, error) {
	op := e.recorder.Begin(history.Op{Client: by.Client, Kind: history.Pay, Agent: by.Agent, Effect: by.Effect, Key: by.Key})
	defer e.recorder.End(op)
	op.Outcome = history.Failed
	switch dice := rng.IntN(100); {
	case dice < 3:
		pause(ctx, rng, 2*time.Second)
	case dice < 20:
		pause(ctx, rng, 300*time.Millisecond)
	case dice < 25:
		return nil, client.NotDone(errRefused)
	case dice < 30:
		return nil, errNoAnswer
	}
	op.Outcome, op.Value = history.OK, e.receipt(by)
	if rng.IntN(20) == 0 {
		return nil, errNoAnswer
	}
	return []byte(op.Value), nil
}

func (e *Effects) receipt(by history.Op) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	receipt, known := e.receipts[by.Key]
	if !known || policyOf(by.Effect) != hawser.OnUnknownRetry {
		receipt = fmt.Sprintf("receipt-%d", e.recorder.Next())
		e.receipts[by.Key] = receipt
	}
	return receipt
}

// goBack restores or rolls back to an earlier version, and records the effects that the restores
// report.
func (e *Effects) goBack(ctx context.Context, id int, name string, by payer, rng *rand.Rand) {
	head := e.restore(ctx, id, name, by, 0).Version
	if head < e.site.Floor+2 {
		return
	}
	to := head - 1 - rng.Uint64N(min(head-e.site.Floor-1, 5))
	if rng.IntN(2) == 0 {
		e.restore(ctx, id, name, by, to)
		return
	}
	e.rollback(ctx, id, name, by, to)
	e.restore(ctx, id, name, by, 0)
}

func (e *Effects) rollback(ctx context.Context, id int, name string, by payer, to uint64) {
	record(ctx, e.recorder, history.Op{Client: id, Kind: history.Rollback, Agent: name, Number: to}, func(ctx context.Context, op *history.Op) error {
		made, err := by.Rollback(ctx, to, client.Overwrite())
		op.Version, op.Revision = made.Number, uint64(made.Revision)
		return err
	})
}

// restore reads a version, or the head if number is 0, and records the reported effects.
func (e *Effects) restore(ctx context.Context, id int, name string, by payer, number uint64) history.Op {
	return record(ctx, e.recorder, history.Op{Client: id, Kind: history.Restore, Agent: name, Number: number}, func(ctx context.Context, op *history.Op) error {
		cp, err := by.Restore(ctx, client.AtVersion(number))
		op.Version, op.Revision = cp.Version.Number, uint64(cp.Revision)
		for _, is := range cp.Effects {
			op.Values = append(op.Values, is.ID, resultOf(is))
		}
		return err
	})
}

// fork forks a random agent. Clients use the fork only if it certainly exists, because a save would
// otherwise create an unrelated agent.
func (e *Effects) fork(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	if e.forks.Add(1) > maxForks {
		return
	}
	source, _ := e.choose(rng)
	if op := fork(ctx, e.recorder, e, id, conn.Agent(source)); op.Outcome == history.OK {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.agents = append(e.agents, op.Agent)
	}
}

// Finish implements Finisher.
func (e *Effects) Finish(ctx context.Context, conn *client.Client) error {
	for _, agent := range slices.Sorted(maps.Keys(e.used)) {
		for _, effect := range slices.Sorted(maps.Keys(e.used[agent])) {
			if err := e.journal(ctx, conn.Agent(agent), effect); err != nil {
				return err
			}
		}
	}
	return nil
}

// journal records the journal entry of an effect.
func (e *Effects) journal(ctx context.Context, a *client.Agent, effect string) error {
	op := e.recorder.Begin(history.Op{Kind: history.Journal, Agent: a.ID().Name, Effect: effect})
	defer e.recorder.End(op)
	is, err := a.ShowEffect(ctx, effect)
	if errors.Is(err, hawser.ErrNotFound) {
		op.Outcome = history.Failed
		return nil
	}
	if op.Outcome, op.Error = outcome(err); err != nil {
		return err
	}
	op.Value, op.Number, op.Key = resultOf(is), uint64(is.Attempts), is.Key
	return nil
}

// Check implements Workload.
func (*Effects) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Effects(ops, final)}
}
