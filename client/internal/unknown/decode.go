// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package unknown

import (
	"bytes"
	"encoding/json"
	"reflect"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client/internal/exact"
	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// Decode decodes data like [exact.Unmarshal] into a new S, and returns the fields that S lacks, or nil.
// If there are none, and no type in S decodes itself, Decode reads data only once.
func Decode[S any](data []byte) (*S, *Fields, error) {
	if t := reflect.TypeFor[S](); !decodesItself(t) && !exact.WouldRound(data, t) {
		state, strict := new(S), json.NewDecoder(bytes.NewReader(data))
		strict.DisallowUnknownFields()
		if strict.Decode(state) == nil && len(bytes.Trim(data[strict.InputOffset():], " \t\r\n")) == 0 {
			return state, nil, nil
		}
	}
	state := new(S)
	if err := exact.Unmarshal(data, state); err != nil {
		return nil, nil, err
	}
	fields, err := Find(data, state)
	return state, fields, err
}

// selfDecoding caches the results of decodesItself.
var selfDecoding sync.Map

// decodesItself reports whether a type in t has a decoder that may ignore fields.
func decodesItself(t reflect.Type) bool {
	found, ok := selfDecoding.Load(t)
	if !ok {
		found = hasUnmarshaler(t, map[reflect.Type]bool{reflect.TypeFor[time.Time](): true, reflect.TypeFor[json.RawMessage](): true})
		selfDecoding.Store(t, found)
	}
	return found == true
}

func hasUnmarshaler(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch kind := t.Kind(); {
	case jsontype.HasJSONDecoder(reflect.PointerTo(t)):
		return true
	case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
		return hasUnmarshaler(t.Elem(), seen)
	case kind == reflect.Struct:
		for field := range t.Fields() {
			if jsontype.RoleOf(field).IsStored() && hasUnmarshaler(field.Type, seen) {
				return true
			}
		}
	}
	return false
}
