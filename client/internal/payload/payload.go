// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package payload encodes the JSON of messages, transactions and effects.
package payload

import (
	"bytes"
	"encoding/json"
	"log/slog"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/roundtrip"
)

// Encoder encodes values, and warns of each field that decoding would not return. Like Python and
// TypeScript, it does not escape HTML.
type Encoder struct {
	Logger *slog.Logger
	Losses *roundtrip.Checker
}

// Encode returns the JSON of value, in which the responses of model SDKs keep their original JSON. op and
// key describe the operation in errors and warnings.
func (e Encoder) Encode(op, key string, value any) ([]byte, error) {
	data, err := marshal(op, key, value)
	if err != nil {
		return nil, err
	}
	data = roundtrip.KeepResponses(value, data)
	e.Losses.Encoded(e.Logger, roundtrip.Payload{Op: op, Key: key, Value: value, Data: data})
	return data, nil
}

// EncodeStable is like Encode, but always returns the output of encoding/json. A repeated question or
// transaction is recognized by its bytes, so all releases must write the same bytes.
func (e Encoder) EncodeStable(op, key string, value any) ([]byte, error) {
	data, err := marshal(op, key, value)
	if err != nil {
		return nil, err
	}
	e.Losses.Encoded(e.Logger, roundtrip.Payload{Op: op, Key: key, Value: value, Data: data})
	return data, nil
}

func marshal(op, key string, value any) ([]byte, error) {
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: op, Key: key, Msg: "cannot encode the value as JSON", Err: err}
	}
	return bytes.TrimSuffix(data.Bytes(), []byte("\n")), nil
}

// Carrier lets [EncoderOf] find the Encoder of a type that embeds it, without adding an exported method
// to that type.
type Carrier struct{ encoder Encoder }

// Carry returns a Carrier of e.
func Carry(e Encoder) Carrier { return Carrier{e} }

func (c Carrier) carried() Encoder { return c.encoder }

// otherLosses checks the payloads of the types that have no Encoder.
var otherLosses roundtrip.Checker

// EncoderOf returns the Encoder of a value that embeds a [Carrier]. For any other value, it returns an
// Encoder that uses the default logger.
func EncoderOf(value any) Encoder {
	if c, ok := value.(interface{ carried() Encoder }); ok {
		return c.carried()
	}
	return Encoder{Logger: slog.Default(), Losses: &otherLosses}
}
