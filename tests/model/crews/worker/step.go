// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

type turn = agent.Turn[[]string]

// order is the world's response to a report.
type order struct {
	Kind, To, Text, Answer string
	Sends                  []struct{ To, Text string }
	// Wake is in Unix seconds. Zero keeps the wake time.
	Wake int64
}

// reporter sends the reports of one claim to the world.
type reporter struct {
	agent string
	epoch uint64
}

// report waits for the world's next order, even after ctx has ended.
func (r reporter) report(ctx context.Context, kind string, value any) (o order, err error) {
	address := "127.0.0.1:" + os.Getenv("WORLD") //nolint:forbidigo // this is a program
	conn, err := new(net.Dialer).DialContext(context.WithoutCancel(ctx), "tcp", address)
	if err != nil {
		return o, err
	}
	defer func() { _ = conn.Close() }()
	call := map[string]any{"agent": r.agent, "epoch": r.epoch, "kind": kind, "value": value, "pid": os.Getpid()}
	if err := json.NewEncoder(conn).Encode(call); err != nil {
		return o, err
	}
	if err := json.NewDecoder(conn).Decode(&o); err != nil {
		return o, err
	}
	if o.Kind == "fail" {
		return o, errors.New("the world fails this step")
	}
	return o, nil
}

// step handles the wake time or one message.
func step(ctx context.Context, t *turn) (err error) {
	r := reporter{agent: t.Claim().Agent().ID().Name, epoch: t.Claim().Fence().Token & math.MaxUint32}
	var m hawser.Message
	if !t.Woke() {
		if m, err = t.Message(ctx); err != nil {
			return err
		}
	}
	o, err := r.report(ctx, "begin", map[string]any{"log": append([]string{}, *t.State...), "number": m.Number})
	for err == nil {
		switch o.Kind {
		case "effect":
			o, err = r.effect(ctx, t, o)
		case "ask":
			o, err = r.ask(ctx, t, o)
		default:
			return end(t, m, o)
		}
	}
	return err
}

func (r reporter) effect(ctx context.Context, t *turn, o order) (order, error) {
	result, err := t.Effect(ctx, o.Text, hawser.OnUnknownRetry, func(ctx context.Context, _ string) ([]byte, error) {
		returned, err := r.report(ctx, "call", nil)
		return quote(returned.Text), err
	})
	if err != nil {
		return order{}, err
	}
	return r.report(ctx, "result", json.RawMessage(result))
}

func (r reporter) ask(ctx context.Context, t *turn, o order) (order, error) {
	answer, err := t.Ask(ctx, o.To, quote(o.Text))
	if errors.Is(err, hawser.ErrNotFound) {
		return r.report(ctx, "unanswered", err.Error())
	}
	if err != nil {
		return order{}, err
	}
	return r.report(ctx, "result", json.RawMessage(answer.Payload))
}

// end prepares the save that consumes m.
func end(t *turn, m hawser.Message, o order) error {
	*t.State = append(*t.State, o.Text)
	for _, send := range o.Sends {
		t.Send(send.To, quote(send.Text), client.CreateRecipient())
	}
	if o.Answer != "" {
		t.Answer(m, quote(o.Answer))
	}
	if o.Wake != 0 {
		t.SleepUntil(time.Unix(o.Wake, 0))
	}
	if o.Kind == "finish" {
		return agent.Done
	}
	return nil
}

// quote returns ASCII text as JSON.
func quote(text string) []byte { return strconv.AppendQuote(nil, text) }
