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
	"github.com/hawserdb/hawser/client/internal/exact"
	"github.com/hawserdb/hawser/client/internal/payload"
	"github.com/hawserdb/hawser/client/internal/roundtrip"
)

// DecodeJSON decodes the payload of a message or of a [TxnRequest]. The error matches hawser.ErrInvalid.
//
// In an interface, a number becomes a float64, unless it is an integer that a float64 would change. Such an
// integer becomes a json.Number.
func DecodeJSON[T any](data []byte) (T, error) {
	var value, none T
	if err := exact.Unmarshal(data, &value); err != nil {
		return none, &hawser.Error{Code: hawser.CodeInvalid, Op: "decode", Msg: fmt.Sprintf("the payload is not the JSON of a %T", value), Err: err}
	}
	return value, nil
}

// MessageSender sends the message of [SendJSON]. *Client and *Sender implement it.
type MessageSender interface {
	Send(ctx context.Context, agent string, payload []byte, opts ...MessageOption) (hawser.Message, error)
}

// SendJSON sends value as JSON, like [Client.Send]. It encodes and checks value as [EffectJSON] does.
// A step uses Turn.SendJSON instead.
func SendJSON[T any](ctx context.Context, from MessageSender, agent string, value T, opts ...MessageOption) (hawser.Message, error) {
	data, err := payload.Encode("send", agent, value)
	if err != nil {
		return hawser.Message{}, err
	}
	return from.Send(ctx, agent, data, opts...)
}

// TransactJSON is like [Client.Transact]. It adds a participant to t for each key of payloads, and
// encodes the participant's payload as JSON. Like [SaveJSON], it refuses a payload that would lose data.
func TransactJSON[T any](ctx context.Context, c *Client, t Txn, payloads map[string]T) (hawser.TxnInfo, error) {
	t.Participants = slices.Clone(t.Participants)
	for _, agent := range slices.Sorted(maps.Keys(payloads)) {
		data, err := payload.EncodeStable("begin transaction", agent, payloads[agent])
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
// decoded record, so every repetition gets the same value. Like [SaveJSON], EffectJSON refuses a result
// that would lose data. If T shows the loss, as with an unexported field, it does so without calling run.
//
// The responses of the OpenAI and Anthropic SDKs are recorded as the provider sent them, also within
// another value. That applies to every struct without an encoder whose method RawJSON() string returns
// JSON that decodes to the struct's current value.
//
// An effect that was resolved without a result returns the zero value. If T is a string type or any, a
// record that is not JSON is returned as text, and a string type also accepts a number or a boolean. If
// the result is refused after the call, or cannot be decoded, EffectJSON returns an error, but the effect is
// done and does not run again.
func EffectJSON[T any](
	ctx context.Context, of EffectRunner, id string, policy hawser.EffectPolicy, run func(ctx context.Context, key string) (T, error), opts ...EffectOption,
) (result T, err error) {
	if err := roundtrip.CheckType(reflect.TypeFor[T]()); err != nil {
		msg := fmt.Sprintf("the call was not made, because a %v cannot be stored", reflect.TypeFor[T]())
		return result, &hawser.Error{Code: hawser.CodeInvalid, Op: "effect", Key: id, Msg: msg, Err: err}
	}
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
		data, err := payload.Encode("effect", id, checked)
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
