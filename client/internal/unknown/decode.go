// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package unknown

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client/internal/exact"
	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// strict rejects each member that has no field with exactly its name.
var strict = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true), jsonv2.MatchCaseInsensitiveNames(false))

// Decode decodes data like [exact.Unmarshal] into a new S, and returns the fields that S lacks or spells
// differently, or nil. If there are none, and no type in S decodes itself, Decode reads data only once.
func Decode[S any](data []byte) (*S, *Fields, error) {
	state := new(S)
	fields, err := DecodeInto(reflect.ValueOf(state).Elem(), data)
	if err != nil {
		return nil, nil, err
	}
	return state, fields, nil
}

// DecodeInto is like [Decode] for a variable that holds the zero value.
func DecodeInto(variable reflect.Value, data []byte) (*Fields, error) {
	state := variable.Addr().Interface()
	if t := variable.Type(); !decodesItself(t) && !exact.WouldRound(data, t) {
		if jsonv2.Unmarshal(data, state, strict) == nil {
			return nil, nil //nolint:nilnil // there are no unknown fields
		}
		variable.SetZero()
	}
	if err := exact.Unmarshal(data, state); err != nil {
		return nil, err
	}
	return Find(data, state)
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
