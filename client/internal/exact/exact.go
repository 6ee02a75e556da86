// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package exact decodes JSON without rounding integers.
package exact

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// Unmarshal is like json.Unmarshal, except that an interface gets a json.Number for an integer that a
// float64 would change. Every other number in an interface is a float64.
func Unmarshal(data []byte, value any) error {
	v := reflect.ValueOf(value)
	if !v.IsValid() || !WouldRound(data, v.Type()) || !json.Valid(data) {
		return json.Unmarshal(data, value)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(value); err != nil {
		return err
	}
	return toFloats(v)
}

// WouldRound reports whether json.Unmarshal may change an integer of data when it decodes into a t.
func WouldRound(data []byte, t reflect.Type) bool { return hasInterface(t) && hasInexactInteger(data) }

// toFloats replaces each json.Number in the interfaces of v with a float64, unless that changes an integer.
func toFloats(v reflect.Value) error {
	if !v.IsValid() || !hasInterface(v.Type()) {
		return nil
	}
	switch kind := v.Kind(); {
	case kind == reflect.Interface && v.Elem().Kind() == reflect.String:
		return toFloat(v)
	case kind == reflect.Interface || kind == reflect.Pointer:
		return toFloats(v.Elem())
	case kind == reflect.Map:
		return entriesToFloats(v)
	case kind == reflect.Struct:
		for f, field := range v.Fields() {
			if !jsontype.RoleOf(f).IsStored() {
				continue
			}
			if err := toFloats(field); err != nil {
				return err
			}
		}
	default:
		for i := range v.Len() {
			if err := toFloats(v.Index(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

func entriesToFloats(m reflect.Value) error {
	variable := reflect.New(m.Type().Elem()).Elem()
	for key, item := range m.Seq2() {
		variable.Set(item)
		if err := toFloats(variable); err != nil {
			return err
		}
		m.SetMapIndex(key, variable)
	}
	return nil
}

func toFloat(variable reflect.Value) error {
	if !variable.CanSet() {
		return nil
	}
	number, ok := reflect.TypeAssert[json.Number](variable.Elem())
	if !ok || isInexact(string(number)) {
		return nil
	}
	f, err := number.Float64()
	if err != nil {
		return &json.UnmarshalTypeError{Value: "number " + string(number), Type: reflect.TypeFor[float64]()}
	}
	variable.Set(reflect.ValueOf(f))
	return nil
}

// withInterface caches the results of hasInterface.
var withInterface sync.Map

// hasInterface reports whether encoding/json may decode a part of a t into an interface.
func hasInterface(t reflect.Type) bool {
	found, ok := withInterface.Load(t)
	if !ok {
		found = findInterface(t, map[reflect.Type]bool{})
		withInterface.Store(t, found)
	}
	return found == true
}

func findInterface(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || jsontype.HasDecoder(reflect.PointerTo(t)) {
		return false
	}
	seen[t] = true
	kind := t.Kind()
	if kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map {
		return findInterface(t.Elem(), seen)
	}
	if kind == reflect.Struct {
		for f := range t.Fields() {
			if jsontype.RoleOf(f).IsStored() && findInterface(f.Type, seen) {
				return true
			}
		}
	}
	return kind == reflect.Interface
}

const (
	// minDigits is the length of 2^53, up to which a float64 holds every integer.
	minDigits = 16
	// maxDigits is the length of the longest float64 that encoding/json writes without an exponent.
	maxDigits = 21
)

// hasInexactInteger reports whether a JSON text contains an integer that changes when it is decoded as a
// float64 and encoded again.
func hasInexactInteger(data []byte) bool {
	for i, inString := 0, false; i < len(data); i++ {
		switch c := data[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && '0' <= c && c <= '9':
			start := i
			for i+1 < len(data) && strings.IndexByte("0123456789.eE+-", data[i+1]) >= 0 {
				i++
			}
			if number := data[start : i+1]; len(number) >= minDigits && isInexact(string(number)) {
				return true
			}
		}
	}
	return false
}

func isInexact(number string) bool {
	digits := strings.TrimPrefix(number, "-")
	if len(digits) < minDigits || strings.ContainsAny(digits, ".eE") {
		return false
	}
	if len(digits) > maxDigits {
		return true
	}
	f, _ := strconv.ParseFloat(digits, 64) // the number is in range
	return strconv.FormatFloat(f, 'f', -1, 64) != digits || strconv.FormatFloat(f, 'f', 0, 64) != digits
}
