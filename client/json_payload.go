// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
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

// encoderOf returns the encoder that logs to the logger of a client or a runner.
func encoderOf(source any) payload.Encoder {
	if s, ok := source.(interface{ encoder() payload.Encoder }); ok {
		return s.encoder()
	}
	return payload.EncoderOf(source)
}

func (c *Client) encoder() payload.Encoder {
	return payload.Encoder{Logger: c.cfg.Logger, Losses: &c.losses}
}

func (s *Sender) encoder() payload.Encoder    { return s.client.encoder() }
func (a *Agent) encoder() payload.Encoder     { return a.client.encoder() }
func (c *Claim) encoder() payload.Encoder     { return c.agent.encoder() }
func (q *Questions) encoder() payload.Encoder { return q.claim.encoder() }

// MessageSender sends the message of [SendJSON]. *Client and *Sender implement it.
type MessageSender interface {
	Send(ctx context.Context, agent string, payload []byte, opts ...MessageOption) (hawser.Message, error)
}

// SendJSON sends value as JSON, like [Client.Send]. It encodes and checks value as [EffectJSON] does.
// A step uses Turn.SendJSON instead.
func SendJSON[T any](ctx context.Context, from MessageSender, agent string, value T, opts ...MessageOption) (hawser.Message, error) {
	data, err := encoderOf(from).Encode("send", agent, value)
	if err != nil {
		return hawser.Message{}, err
	}
	return from.Send(ctx, agent, data, opts...)
}

// TransactJSON is like [Client.Transact]. It adds a participant to t for each key of payloads, and
// encodes the participant's payload as JSON. It logs a warning for each field that decoding would not
// return.
func TransactJSON[T any](ctx context.Context, c *Client, t Txn, payloads map[string]T) (hawser.TxnInfo, error) {
	t.Participants = slices.Clone(t.Participants)
	for _, agent := range slices.Sorted(maps.Keys(payloads)) {
		data, err := c.encoder().EncodeStable("begin transaction", agent, payloads[agent])
		if err != nil {
			return hawser.TxnInfo{}, err
		}
		t.Participants = append(t.Participants, TxnTask{Agent: agent, Payload: data})
	}
	return c.Transact(ctx, t)
}

// EffectRunner runs the effect of [EffectJSON]. *Agent, *Claim and *agent.Turn implement it.
type EffectRunner interface {
	Effect(ctx context.Context, id string, policy hawser.EffectPolicy, run func(context.Context, string) ([]byte, error), opts ...EffectOption) ([]byte, error)
}

// EffectJSON is like [Agent.Effect], and records the result as JSON. The first call also returns the
// decoded record, so every repetition gets the same value. Like [SaveJSON], EffectJSON logs one warning
// for each field that decoding does not return.
//
// The responses of the OpenAI and Anthropic SDKs are recorded as the provider sent them, also within
// another value. That applies to every struct without an encoder whose method RawJSON() string returns
// JSON that decodes to the struct's current value.
//
// An effect that was resolved without a result returns the zero value. If T is a string type or any, a
// record that is not JSON is returned as text, and a string type also accepts a number or a boolean. If
// the result cannot be encoded or decoded, EffectJSON returns an error, but the effect is done and does
// not run again.
func EffectJSON[T any](
	ctx context.Context, of EffectRunner, id string, policy hawser.EffectPolicy, run func(ctx context.Context, key string) (T, error), opts ...EffectOption,
) (result T, err error) {
	var unusable error
	data, err := of.Effect(ctx, id, policy, func(ctx context.Context, key string) ([]byte, error) {
		value, err := run(ctx, key)
		if err != nil {
			return nil, err
		}
		var checked any = value
		if reflect.TypeFor[T]().Kind() == reflect.Interface {
			checked = &value // the record is decoded into the interface, and not into the type of its content
		}
		data, err := encoderOf(of).Encode("effect", id, checked)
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
	if acceptsText[T]() && !json.Valid(data) {
		return decodeText[T](string(data))
	}
	var typed struct { // Python's form for a result with types that JSON lacks
		Value json.RawMessage `json:"hawser_result"`
		Types json.RawMessage `json:"hawser_result_types"`
	}
	if json.Unmarshal(data, &typed) == nil && typed.Value != nil && typed.Types != nil {
		data = typed.Value
	}
	value, err := DecodeJSON[T](data)
	if err != nil && acceptsText[T]() && !bytes.ContainsAny(data, `"[{`) { // a person has entered a number, such as that of a receipt
		return decodeText[T](string(data))
	}
	return value, err
}
