// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package payload encodes the JSON of messages, transactions and effects. Like Python and TypeScript, it does
// not escape HTML.
package payload

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/roundtrip"
)

// Encode returns the JSON of value, in which the responses of model SDKs keep their original JSON. The error
// matches hawser.ErrInvalid if value has no JSON, or if decoding would lose a part of it. op and key describe
// the operation.
func Encode(op, key string, value any) ([]byte, error) { return encode(op, key, value, true) }

// EncodeStable is like [Encode], but always returns the output of encoding/json. A repeated question or
// transaction is recognized by its bytes, so a change of these bytes needs an upgrade step. A new Go release
// can cause such a change.
func EncodeStable(op, key string, value any) ([]byte, error) { return encode(op, key, value, false) }

func encode(op, key string, value any, keepsResponses bool) ([]byte, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: op, Key: key, Msg: "cannot encode the value as JSON", Err: err}
	}
	data := bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
	if keepsResponses {
		data = roundtrip.KeepResponses(value, data)
	}
	if err := roundtrip.CheckPayload(value, data, keepsResponses); err != nil {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: op, Key: key, Msg: fmt.Sprintf("cannot store the %T", value), Err: err}
	}
	return data, nil
}
