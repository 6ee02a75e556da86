// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package roundtrip finds the data of a state or payload that decoding would not return.
//
// With JSON, a value's type shows most of the result, so only some parts of the value are visited: structs
// with fields that JSON omits, interfaces, and values with their own JSON methods. Each of the last is decoded
// and compared. With another codec, the whole value is decoded and compared.
//
// A zero value contains no data, and a value that only changes its form loses none.
package roundtrip

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/internal/config"
)

// The reasons of a loss. Each ends with its remedy.
const (
	unexported  = "the field is unexported; export it, or tag it `json:\"-\"` if it is meant to be lost"
	hidden      = "another field has the same JSON name; give each field its own name with a tag"
	unsettable  = "JSON cannot decode an embedded pointer to an unexported type; embed the struct itself, or export its type"
	abstract    = "JSON cannot decode an interface with methods; use a concrete type, or a string for an error"
	unsupported = "JSON cannot encode its type; tag the field `json:\"-\"` if it is meant to be lost"
	dropped     = "decoding does not return its value; correct the type's methods or the codec, use json.RawMessage, or tag the field `json:\"-\"` if it is meant to be lost"
	noMethod    = "the field is unexported, and its type has no method to decode it, or encodes it only through a pointer; add UnmarshalJSON, or use a pointer"
	unkept      = "the response's type has no field for this member; pass json.RawMessage(response.RawJSON()), and edit a response only after it is decoded"
)

// loss is a part of a value that decoding would not return.
type loss struct {
	// path holds the names of the fields and the keys that lead to the part, the innermost first.
	path   []string
	reason string
}

func lose(reason string) *loss { return &loss{reason: reason} }

func undecodable(err error) *loss {
	return lose("its encoding cannot be decoded (" + config.RedactError(err.Error()) + "); correct the type's methods or the codec, or use json.RawMessage")
}

// in records that the loss is inside the field or entry with the given name. l may be nil.
func (l *loss) in(name string) *loss {
	if l != nil {
		l.path = append(l.path, name)
	}
	return l
}

// asError returns nil if l is nil. root is the name of the whole value.
func (l *loss) asError(root string) error {
	if l == nil {
		return nil
	}
	path := l.in(root).path
	slices.Reverse(path)
	return fmt.Errorf("%s would be lost: %s", strings.Join(path, "."), l.reason)
}

// CheckState returns an error if decoding data, the JSON of state, would lose a part of state.
func CheckState(state any, data []byte) error {
	return walker{}.walk(reflect.ValueOf(state), data).asError("state")
}

// CheckEncoded is like [CheckState] for the output of another codec.
func CheckEncoded(state any, data []byte, decode func(data []byte, state any) error) error {
	saved := reflect.ValueOf(state).Elem()
	restored, err := decodeAs(saved.Type(), bytes.Clone(data), decode)
	if err != nil {
		return undecodable(err).asError("state")
	}
	return comparer{isOtherCodec: true}.compare(saved, restored).asError("state")
}

// CheckPayload is like [CheckState] for a message, a question or the like. It also checks the original JSON of
// each [response]. keepsResponses must be set if data is the result of [KeepResponses].
func CheckPayload(value any, data []byte, keepsResponses bool) error {
	return walker{isPayload: true, keepsResponses: keepsResponses}.walk(reflect.ValueOf(value), data).asError("value")
}

// CheckType returns an error if the type t shows that JSON loses a part of its values. It ignores the targets of
// pointer fields, which may always be nil, like the user of a url.URL.
func CheckType(t reflect.Type) error {
	if t.Kind() == reflect.Interface && t.NumMethod() > 0 {
		return lose(abstract).asError("value")
	}
	return lossOfType(t, true, map[reflect.Type]bool{}).asError("value")
}

// decodeAs returns the t that data decodes to. It returns a decoder's panic as an error.
func decodeAs(t reflect.Type, data []byte, decode func([]byte, any) error) (v reflect.Value, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	pointer := reflect.New(t)
	return pointer.Elem(), decode(data, pointer.Interface())
}

// encode is like json.Marshal, but returns an encoder's panic as an error.
func encode(value any) (data []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return json.Marshal(value)
}

// encodeInPlace returns the JSON that v has within its parent, or nil. encoding/json calls a method with a
// pointer receiver only for an addressable value.
func encodeInPlace(v reflect.Value) []byte {
	if !v.CanInterface() {
		return nil
	}
	if v.CanAddr() {
		v = v.Addr()
	}
	data, _ := encode(v.Interface()) // nil after an error
	return data
}

// parse decodes JSON, and keeps numbers as written. It returns nil for invalid JSON.
func parse(data []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil {
		return nil
	}
	return value
}
