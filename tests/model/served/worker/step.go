// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// operation is one statement of a step, as program.py resolves it.
type operation struct {
	Kind  string
	Index int
	// Only lists the agents that execute the operation. If it is nil, all agents do.
	Only              []string
	Path, Type, Value string
	To, Step          string
	Minutes           int
	Absolute          bool
}

// body is the payload of a message or a question.
type body struct {
	ID   string `json:"id"`
	Step string `json:"step"`
}

// attempt is one execution of a step.
type attempt[S any] struct {
	turn   *agent.Turn[S]
	world  world
	prefix string
	// about identifies the attempt in its reports.
	about report
	// now is the time that the world gave the attempt.
	now time.Time
}

// step handles the wake time or one message, and reports its beginning and its end.
func step[S any](ctx context.Context, t *agent.Turn[S], p *program, w world) error {
	name, log := path.Base(t.Claim().Agent().ID().Name), reflect.ValueOf(t.State).Elem().FieldByName("Log")
	cause := body{ID: fmt.Sprintf("%s-wake-%d", name, log.Len()), Step: "woke"}
	var m hawser.Message
	if !t.Woke() {
		var err error
		if m, err = t.Message(ctx); err != nil {
			return err
		}
		if err := json.Unmarshal(m.Payload, &cause); err != nil {
			return err
		}
	}
	a := &attempt[S]{turn: t, world: w, prefix: p.Prefix, about: report{Agent: name, Cause: cause.ID, Step: cause.Step}}
	var begun [2]int64
	if err := a.report(ctx, "begin", 0, nil, &begun); err != nil {
		return err
	}
	a.about.Receipt, a.now = begun[0], time.Unix(begun[1], 0)
	log.Set(reflect.Append(log, reflect.ValueOf(int(a.about.Receipt))))
	if !t.Woke() {
		t.Answer(m, strconv.AppendInt(nil, a.about.Receipt, 10))
	}
	err := a.executeAll(ctx, p.Steps[cause.Step])
	if err != nil && !errors.Is(err, agent.Done) {
		return errors.Join(err, a.report(context.WithoutCancel(ctx), "error", 0, nil, nil))
	}
	return errors.Join(err, a.report(ctx, "end", 0, nil, nil))
}

func (a *attempt[S]) report(ctx context.Context, kind string, index int, value, response any) error {
	r := a.about
	r.Kind, r.Index, r.Value = kind, index, value
	return a.world.send(ctx, r, response)
}

func (a *attempt[S]) executeAll(ctx context.Context, ops []operation) error {
	for _, op := range ops {
		if op.Only != nil && !slices.Contains(op.Only, a.about.Agent) {
			continue
		}
		if err := a.execute(ctx, op); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt[S]) execute(ctx context.Context, op operation) error {
	t, receipt, id := a.turn, a.about.Receipt, fmt.Sprintf("%s.%d", a.about.Cause, op.Index)
	payload := fmt.Appendf(nil, `{"id":%q,"step":%q}`, id, op.Step)
	switch op.Kind {
	case "set":
		values := map[string]any{"number": receipt, "text": a.about.Cause, "list": []int64{receipt}, "enum": op.Value}
		return set(t.State, op.Path, values[op.Type])
	case "sleep":
		if d := time.Duration(op.Minutes) * time.Minute; op.Absolute {
			t.SleepUntil(a.now.Add(d))
		} else {
			t.SleepFor(d)
		}
	case "clear":
		t.SleepUntil(time.Time{})
	case "send":
		t.Send(path.Join(a.prefix, op.To), payload, client.CreateRecipient())
	case "ask":
		return a.ask(ctx, op, payload)
	case "effect":
		return a.effect(ctx, op, id)
	case "stream":
		return t.Stream(ctx, fmt.Sprintf("%d.%d", receipt, op.Index))
	case "fail":
		var fails bool
		if err := a.report(ctx, "fail", op.Index, nil, &fails); err != nil || !fails {
			return err
		}
		return errors.New("the plan fails this attempt")
	case "finish":
		return agent.Done
	default:
		return fmt.Errorf("operation %q is unknown", op.Kind)
	}
	return nil
}

func (a *attempt[S]) ask(ctx context.Context, op operation, question []byte) error {
	if err := a.report(ctx, "ask", op.Index, op.To, nil); err != nil {
		return err
	}
	answer, err := a.turn.Ask(ctx, path.Join(a.prefix, op.To), question)
	if err != nil {
		return err
	}
	return a.report(ctx, "answer", op.Index, json.RawMessage(answer.Payload), nil)
}

func (a *attempt[S]) effect(ctx context.Context, op operation, id string) error {
	result, err := a.turn.Effect(ctx, id, hawser.OnUnknownRetry, func(ctx context.Context, _ string) ([]byte, error) {
		var result json.RawMessage
		err := a.report(ctx, "effect", op.Index, nil, &result)
		return result, err
	})
	if err != nil {
		return err
	}
	return a.report(ctx, "result", op.Index, json.RawMessage(result), nil)
}
