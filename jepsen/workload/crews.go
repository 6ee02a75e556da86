// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Crews is a workload in which planners send consecutive numbers to their clerks: the odd ones as
// blocking questions, and the even ones with a save, as messages or questions. Meanwhile the pairs are rolled back
// to earlier and later cuts. No question may ever count as withdrawn.
// The state of each agent is the last number that it has sent or handled.
type Crews struct{ recorder *history.Recorder }

const (
	crews       = 2
	cutsPerCrew = 3
	// minAnswerWait is short, so that many questions stay open from one owner to the next. The longer
	// waits let a busy machine make progress.
	minAnswerWait = 70 * time.Millisecond
)

// Name implements Workload.
func (*Crews) Name() string { return "crews" }

// Prepare implements Workload.
func (c *Crews) Prepare(ctx context.Context, conn *client.Client) error {
	for i := range crews {
		for _, role := range []string{"/planner", "/clerk"} {
			if _, err := client.SaveJSON(ctx, conn.Agent(nameIn(c, i)+role), 0); err != nil {
				return err
			}
		}
	}
	return keepAll(ctx, conn, c.Name())
}

// Run implements Workload. It ignores errors, because no outcome of a call may break the clerks' order.
func (c *Crews) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		crew := nameIn(c, rng.IntN(crews))
		cut := fmt.Sprint(crew, "/cut-", rng.IntN(cutsPerCrew))
		call, cancel := context.WithTimeout(ctx, callTime)
		switch dice := rng.IntN(100); {
		case dice < 30:
			_ = plan(call, conn, crew, minAnswerWait<<rng.IntN(6), dice%3 == 0)
		case dice < 78:
			c.handle(call, id, conn.Agent(crew+"/clerk"))
		case dice < 88:
			_ = conn.DeleteCut(call, cut)
			_, _ = conn.Cut(call, cut, client.CutPrefix(crew))
		default:
			_, _ = conn.RollbackTo(call, cut)
		}
		cancel()
		pause(ctx, rng, 50*time.Millisecond)
	}
}

// plan asks the next question. If it gets the answer, it sends the next message with its save, which
// is a question too if asksAgain is set.
func plan(ctx context.Context, conn *client.Client, crew string, wait time.Duration, asksAgain bool) error {
	own, err := conn.Agent(crew+"/planner").Claim(ctx, client.NoWait())
	if err != nil {
		return err
	}
	defer func() { _ = own.Release(ctx) }() // otherwise the claim expires
	cp, err := own.Restore(ctx)
	if err != nil {
		return err
	}
	var sent uint64
	if err := cp.DecodeJSON(&sent); err != nil {
		return err
	}
	var replies []uint64
	for _, m := range cp.Messages {
		if m.InReplyTo() != "" {
			replies = append(replies, m.Number)
		}
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	questions := own.Questions()
	if _, err := questions.Ask(waiting, crew+"/clerk", fmt.Append(nil, sent+1)); err != nil {
		return err
	}
	next := client.Emit(crew+"/clerk", fmt.Append(nil, sent+2))
	if asksAgain {
		next = client.EmitQuestion(crew+"/clerk", client.NewQuestionID(), fmt.Append(nil, sent+2))
	}
	_, err = own.SaveJSON(ctx, sent+2, questions.Settle(), next, client.Consume(replies...))
	return err
}

// handle consumes a clerk's oldest message, and answers it if it is a question.
func (c *Crews) handle(ctx context.Context, id int, clerk *client.Agent) {
	var handled uint64
	cp, err := clerk.Restore(ctx)
	if err != nil || len(cp.Messages) == 0 || cp.DecodeJSON(&handled) != nil {
		return
	}
	m := cp.Messages[0]
	of := history.Op{Client: id, Kind: history.Handle, Agent: clerk.ID().Name, Number: handled + 1, Value: string(m.Payload) + m.Withdrawn()}
	record(ctx, c.recorder, of, func(ctx context.Context, _ *history.Op) error {
		_, err := clerk.Save(ctx, m.Payload, client.Consume(m.Number), client.Answer(m, nil))
		return err
	})
}

// Check implements Workload.
func (*Crews) Check(ops []history.Op, _ check.Final) []check.Verdict {
	return []check.Verdict{check.Crews(ops)}
}
