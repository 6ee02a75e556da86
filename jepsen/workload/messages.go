// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Messages is a workload that sends messages through a two-stage pipeline. Of every three clients,
// one sends to the first stage, one consumes there and emits to the second stage, and one consumes
// in the second stage.
type Messages struct {
	recorder *history.Recorder
	clients  atomic.Int64
	// behind is set while an inbox is long, so that senders wait.
	behind atomic.Bool
}

const (
	// stageAgents is the number of agents in each stage of the message pipeline. Clients claim the
	// last agent of a stage, and write to the others without a claim.
	stageAgents = 3
	// longInbox is the approximate max number of pending messages.
	longInbox = 50
	// consumedAtOnce is the max number of messages that one save consumes.
	consumedAtOnce = 5
	listenTime     = 300 * time.Millisecond
)

// worker is an agent or a claim that can be saved and restored.
type worker interface {
	Restore(ctx context.Context, opts ...client.RestoreOption) (client.Checkpoint, error)
	Save(ctx context.Context, state []byte, opts ...client.SaveOption) (hawser.Version, error)
}

func (m *Messages) agent(stage, i int) string {
	return fmt.Sprintf("%s/%c-%d", m.Name(), 'a'+rune(stage), i)
}

// Name implements Workload.
func (*Messages) Name() string { return "messages" }

// Together implements Together.
func (*Messages) Together() {}

// Prepare implements Workload. It creates the agents, because only existing agents receive
// messages.
func (m *Messages) Prepare(ctx context.Context, conn *client.Client) error {
	_, err := create(ctx, m.recorder, conn, m, 2*stageAgents, func(i int) string { return m.agent(i%2, i/2) })
	return err
}

// Run implements Workload.
func (m *Messages) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	role := m.clients.Add(1) % 3
	sender := conn.Sender()
	for ctx.Err() == nil {
		switch role {
		case 1:
			m.send(ctx, id, conn, sender, rng)
		default:
			m.work(ctx, id, conn, int(role)/2, rng)
		}
		pause(ctx, rng, 50*time.Millisecond)
		for role == 1 && m.behind.Load() && ctx.Err() == nil {
			pause(ctx, rng, 200*time.Millisecond)
		}
	}
}

// send sends a message to an agent in the pipeline's first stage. If the outcome is unknown, it
// sometimes retries with the same or another sender. The message must still be delivered only once.
func (m *Messages) send(ctx context.Context, id int, conn *client.Client, sender *client.Sender, rng *rand.Rand) {
	to := m.agent(0, rng.IntN(stageAgents))
	op := m.recorder.Begin(history.Op{Client: id, Kind: history.Send, Agent: to, Value: fmt.Sprintf("m%d-%d", id, m.recorder.Next())})
	defer m.recorder.End(op)
	err := m.try(ctx, op, sender)
	for range rng.IntN(4) {
		unknown, ok := errors.AsType[*hawser.UnknownMessageError](err)
		if !ok || ctx.Err() != nil {
			return
		}
		again := op.Error
		if rng.IntN(2) == 0 {
			err = m.try(ctx, op, sender)
		} else {
			err = m.try(ctx, op, conn.Sender(), client.WithMessageID(unknown.ID))
		}
		if err != nil { // a refused retry does not prove that the first attempt failed
			op.Outcome, op.Error = history.Unknown, again+"; again: "+op.Error
		}
	}
}

func (m *Messages) try(ctx context.Context, op *history.Op, sender *client.Sender, opts ...client.MessageOption) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	sent, err := sender.Send(ctx, op.Agent, []byte(op.Value), opts...)
	op.Outcome, op.Error = outcome(err)
	op.Version, op.Revision = sent.Number, uint64(sent.Revision)
	return err
}

// work consumes the messages of a random agent in the given stage of the pipeline.
func (m *Messages) work(ctx context.Context, id int, conn *client.Client, stage int, rng *rand.Rand) {
	i := rng.IntN(stageAgents)
	a := conn.Agent(m.agent(stage, i))
	if i < stageAgents-1 {
		m.step(ctx, id, stage, a, a, rng)
		return
	}
	claiming, cancel := context.WithTimeout(ctx, callTime)
	own, err := a.Claim(claiming, client.TTL(time.Second))
	cancel()
	if err != nil {
		return
	}
	for range 1 + rng.IntN(10) {
		m.step(ctx, id, stage, a, own, rng)
		pause(ctx, rng, 50*time.Millisecond)
	}
	_ = release(ctx, own) // on failure, the claim expires with its TTL
}

// step consumes some pending messages with a save. Messages pass through two stages of agents. If
// the agent is in the first stage, the same save also sends a message to an agent in the second
// stage.
func (m *Messages) step(ctx context.Context, id, stage int, a *client.Agent, by worker, rng *rand.Rand) {
	found, conditional := m.receive(ctx, id, a, by, rng)
	if len(found.Values) == 0 {
		return
	}
	n := min(1+rng.IntN(consumedAtOnce), len(found.Values))
	op := history.Op{Client: id, Agent: found.Agent, Values: found.Values[:n], Numbers: found.Numbers[:n]}
	options := []client.SaveOption{client.Consume(op.Numbers...)}
	if !conditional {
		options = append(options, client.Overwrite())
	}
	if stage == 0 {
		for _, to := range rng.Perm(stageAgents)[:1+rng.IntN(2)] {
			op.Agents = append(op.Agents, m.agent(1, to))
		}
	}
	save(ctx, m.recorder, op, func(ctx context.Context, state []byte) (hawser.Version, error) {
		value, _, _ := strings.Cut(string(state), "\n")
		for _, to := range op.Agents {
			options = append(options, client.Emit(to, []byte(value)))
		}
		return by.Save(ctx, state, options...)
	})
}

// receive reads messages, either with the agent's state or from its inbox stream. conditional
// reports whether the next save should depend on that state.
func (m *Messages) receive(ctx context.Context, id int, a *client.Agent, by worker, rng *rand.Rand) (op *history.Op, conditional bool) {
	op = m.recorder.Begin(history.Op{Client: id, Kind: history.Receive, Agent: a.ID().Name})
	defer m.recorder.End(op)
	if rng.IntN(4) == 0 {
		listening, cancel := context.WithTimeout(ctx, listenTime)
		defer cancel()
		for message, err := range a.Inbox(listening) {
			if err != nil || len(op.Values) == consumedAtOnce {
				break
			}
			note(op, message)
		}
		op.Outcome = history.OK
		return op, false
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	cp, err := by.Restore(ctx)
	if op.Outcome, op.Error = outcome(err); err != nil {
		return op, false
	}
	op.Revision = uint64(cp.Revision)
	for _, message := range cp.Messages {
		note(op, message)
	}
	m.behind.Store(len(cp.Messages) > longInbox)
	return op, rng.IntN(2) == 0
}

func note(op *history.Op, message hawser.Message) {
	op.Values, op.Numbers = append(op.Values, string(message.Payload)), append(op.Numbers, message.Number)
}

// Finish implements Finisher.
func (m *Messages) Finish(ctx context.Context, conn *client.Client) error {
	for i := range 2 * stageAgents {
		if err := m.left(ctx, conn.Agent(m.agent(i%2, i/2))); err != nil {
			return err
		}
	}
	return nil
}

// left records the messages that remain in an inbox. They are at least as new as the recorded
// revision.
func (m *Messages) left(ctx context.Context, a *client.Agent) error {
	op := m.recorder.Begin(history.Op{Kind: history.Left, Agent: a.ID().Name})
	defer m.recorder.End(op)
	cp, err := a.Restore(ctx, client.WithoutMessages())
	if err != nil {
		return err
	}
	for message, err := range a.Messages(ctx) {
		if err != nil {
			return err
		}
		note(op, message)
	}
	op.Outcome, op.Revision = history.OK, uint64(cp.Revision)
	return nil
}

// Check implements Workload.
func (*Messages) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Messages(ops, final), check.Versions(ops, final)}
}
