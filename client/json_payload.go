// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/payload"
)

// DecodeJSON decodes the payload of a message or of a [TxnRequest]. The error matches hawser.ErrInvalid.
func DecodeJSON[T any](data []byte) (T, error) {
	var value, none T
	if err := json.Unmarshal(data, &value); err != nil {
		return none, &hawser.Error{Code: hawser.CodeInvalid, Op: "decode", Msg: fmt.Sprintf("the payload is not the JSON of a %T", value), Err: err}
	}
	return value, nil
}

type messageSender interface {
	Send(ctx context.Context, agent string, payload []byte, opts ...MessageOption) (hawser.Message, error)
}

// SendJSON sends value as JSON, like [Client.Send]. from is a *Client or a *Sender. A step uses
// Turn.SendJSON instead.
func SendJSON[T any](ctx context.Context, from messageSender, agent string, value T, opts ...MessageOption) (hawser.Message, error) {
	data, err := payload.Encode("send", agent, value)
	if err != nil {
		return hawser.Message{}, err
	}
	return from.Send(ctx, agent, data, opts...)
}

type questionAsker interface {
	Ask(ctx context.Context, agent string, question []byte, opts ...MessageOption) (hawser.Message, error)
}

// AskJSON sends a question as JSON, and decodes the answer. from is a *Client, a *Questions or an
// *agent.Turn.
func AskJSON[T any](ctx context.Context, from questionAsker, agent string, question any, opts ...MessageOption) (T, error) {
	var none T
	data, err := payload.Encode("ask", agent, question)
	if err != nil {
		return none, err
	}
	answer, err := from.Ask(ctx, agent, data, opts...)
	if err != nil {
		return none, err
	}
	return DecodeJSON[T](answer.Payload)
}

// TransactJSON is like [Client.Transact]. It adds a participant to t for each key of payloads, and
// encodes the participant's payload as JSON.
func TransactJSON[T any](ctx context.Context, c *Client, t Txn, payloads map[string]T) (hawser.TxnInfo, error) {
	t.Participants = slices.Clone(t.Participants)
	for _, agent := range slices.Sorted(maps.Keys(payloads)) {
		data, err := payload.Encode("begin transaction", agent, payloads[agent])
		if err != nil {
			return hawser.TxnInfo{}, err
		}
		t.Participants = append(t.Participants, TxnTask{Agent: agent, Payload: data})
	}
	return c.Transact(ctx, t)
}

type effectRunner interface {
	Effect(ctx context.Context, id string, policy hawser.EffectPolicy, run func(context.Context, string) ([]byte, error), opts ...EffectOption) ([]byte, error)
}

// EffectJSON is like [Agent.Effect], and records the result as JSON. of is an *Agent, a *Claim or an
// *agent.Turn. The first call also returns the decoded record, so every repetition gets the same value.
//
// An effect that was resolved without a result returns the zero value. If T is string or any, a record that is
// not JSON is returned as text. If the result cannot be encoded or decoded, EffectJSON returns an
// error, but the effect is done and does not run again.
func EffectJSON[T any](
	ctx context.Context, of effectRunner, id string, policy hawser.EffectPolicy, run func(ctx context.Context, key string) (T, error), opts ...EffectOption,
) (result T, err error) {
	var unusable error
	data, err := of.Effect(ctx, id, policy, func(ctx context.Context, key string) ([]byte, error) {
		value, err := run(ctx, key)
		if err != nil {
			return nil, err
		}
		data, err := payload.Encode("effect", id, value)
		if unusable = err; err != nil {
			data = []byte(hawser.EffectResultNotKept)
		}
		return data, nil
	}, opts...)
	if unusable == nil && len(data) > 0 {
		result, unusable = decodeResult[T](data)
	}
	if unusable != nil {
		return result, errors.Join(err, fmt.Errorf("effect %q is done, but its result is unusable: %w", id, unusable))
	}
	return result, err
}

// decodeResult decodes the recorded result of an effect.
func decodeResult[T any](data []byte) (none T, err error) {
	if string(data) == hawser.EffectResultNotKept { // a cluster at a low feature level returns the mark as the result
		return none, hawser.ErrEffectResultGone
	}
	if text, ok := any(string(data)).(T); ok && !json.Valid(data) {
		return text, nil
	}
	var typed struct { // Python's form for a result with types that JSON lacks
		Value json.RawMessage `json:"hawser_result"`
		Types json.RawMessage `json:"hawser_result_types"`
	}
	if json.Unmarshal(data, &typed) == nil && typed.Value != nil && typed.Types != nil {
		data = typed.Value
	}
	return DecodeJSON[T](data)
}
