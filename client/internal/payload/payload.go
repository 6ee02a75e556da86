// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package payload encodes the JSON of messages, transactions and effects.
package payload

import (
	"bytes"
	"encoding/json"

	"github.com/hawserdb/hawser"
)

// Encode returns the JSON of value. Like Python and TypeScript, it does not escape HTML. op and key
// describe the operation in an error.
func Encode(op, key string, value any) ([]byte, error) {
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: op, Key: key, Msg: "cannot encode the value as JSON", Err: err}
	}
	return bytes.TrimSuffix(data.Bytes(), []byte("\n")), nil
}
