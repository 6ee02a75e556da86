// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

type turn = agent.Turn[state]

func prepare(_ context.Context, s *state, req client.TxnRequest) (*state, error) {
	s.apply(decode[edit](req.Payload))
	return s, nil
}

// startAgent runs an agent's steps until the process ends.
func (h node) startAgent(ctx context.Context, in input, name string, step agent.Step[state]) {
	var cfg agent.Config[state]
	if in.Votes {
		cfg.Participant.Prepare = prepare
	}
	if in.Served {
		go func() { check(agent.Serve(ctx, h.client, agent.Service[state]{Prefix: in.Prefix, Config: cfg}, step)) }()
		return
	}
	cfg.Name = name
	go func() { check(agent.Run(ctx, h.client, cfg, step)) }()
}

// stepping returns a call that lets the agent make one step, and returns when the next step begins.
func (h node) stepping(ctx context.Context, in input, work func(ctx context.Context, t *turn, number int) any) call {
	numbers := make(chan int)
	results := make(chan any)
	var result any
	h.startAgent(ctx, in, in.Agent, func(ctx context.Context, t *turn) error {
		results <- result
		result = work(ctx, t, <-numbers)
		return nil
	})
	<-results
	return func(n int) any {
		numbers <- n
		return <-results
	}
}

// nextTask moves the first message to the end of the inbox, and returns its number.
func nextTask(ctx context.Context, t *turn, in input) int {
	next := decode[task](must(t.Message(ctx)).Payload)
	check(t.SendJSON(in.Agent, next))
	return next.Number
}

// echo asks the partner to repeat the number n.
func echo(ctx context.Context, from client.QuestionAsker, in input, n int) int {
	if answer := must(client.AskJSON[int](ctx, from, in.Partner, n)); answer != n {
		log.Panicf("the answer is %d, want %d", answer, n)
	}
	return n
}

func (h node) work(ctx context.Context, in input) call {
	var mu sync.Mutex // guards steps
	steps := []int{}
	step := func(ctx context.Context, t *turn) error {
		m, err := t.Message(ctx)
		if err != nil {
			return err
		}
		t.State.apply(decode[edit](m.Payload))
		mu.Lock()
		defer mu.Unlock()
		steps = append(steps, t.State.Step)
		return nil
	}
	h.startAgent(ctx, in, in.Agent, step)
	if !in.Served {
		h.startAgent(ctx, in, in.Partner, step)
	}
	return func(int) any {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(steps)
	}
}

func (h node) answer(ctx context.Context, in input) call {
	in.Served = false
	h.startAgent(ctx, in, in.Partner, func(ctx context.Context, t *turn) error {
		question, err := t.Message(ctx)
		if err != nil {
			return err
		}
		return t.AnswerJSON(question, decode[int](question.Payload))
	})
	return func(int) any { return nil }
}

func (h node) step(ctx context.Context, in input) call {
	return h.stepping(ctx, in, func(_ context.Context, t *turn, n int) any {
		t.State.apply(in.Edits[n])
		return nil
	})
}

func (h node) receive(ctx context.Context, in input) call {
	return h.stepping(ctx, in, func(ctx context.Context, t *turn, _ int) any { return nextTask(ctx, t, in) })
}

func (h node) question(ctx context.Context, in input) call {
	return h.stepping(ctx, in, func(ctx context.Context, t *turn, n int) any {
		number := nextTask(ctx, t, in)
		echo(ctx, t, in, n)
		return number
	})
}

func (h node) firstQuestion(ctx context.Context, in input, n int) any {
	answer := -1
	check(agent.Run(ctx, h.client, agent.Config[state]{Name: in.Agent}, func(ctx context.Context, t *turn) error {
		answer = echo(ctx, t, in, n)
		t.State.Step = answer
		return agent.Done
	}))
	return answer
}

func (h node) stream(ctx context.Context, in input, n int) any {
	name := fmt.Sprint(in.Agent, "-", n)
	check(agent.Run(ctx, h.client, agent.Config[state]{Name: name}, func(ctx context.Context, t *turn) error {
		for range in.Size {
			check(t.Stream(ctx, "word"))
		}
		return agent.Done
	}))
	chunks := 0
	for event, err := range h.client.Agent(name).FollowStream(ctx) {
		if string(must(event, err).Value) == `"word"` {
			chunks++
		}
	}
	return chunks
}
