// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package strictjson decodes JSON written by users and their scripts. It accepts a byte order mark,
// and rejects input that encoding/json would silently misinterpret:
//
//   - text that is not UTF-8, and anything after the value;
//   - duplicate keys, including keys that differ in case but set the same field;
//   - a missing or null value for a field with the tag required;
//   - an unpaired surrogate in a field with the tag exact, which names have. Other strings get
//     U+FFFD instead, because JavaScript programs often truncate text in the middle of an emoji.
package strictjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/hawserdb/hawser/internal/config"
)

// Unknown selects how Decode handles a key that matches no struct field.
type Unknown bool

// The ways to treat an unknown key.
const (
	RefuseUnknown Unknown = false
	IgnoreUnknown Unknown = true
)

// Decode decodes text into the value that into points to. It reports whether text sets anything;
// empty text, null, {} and an object of nulls do not. After an error, into may be partly filled.
func Decode(text []byte, into any, unknown Unknown) (isSet bool, err error) {
	text, err = config.UTF8(text)
	if err != nil {
		return false, err
	}
	if len(bytes.Trim(text, spaces)) == 0 {
		text = []byte("null")
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	if unknown == RefuseUnknown {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(into); err != nil {
		return false, explain(err)
	}
	if rest := bytes.Trim(text[decoder.InputOffset():], spaces); len(rest) > 0 {
		return false, fmt.Errorf("unexpected data after the value: %.20q", rest)
	}
	tokens := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowInvalidUTF8(true)) // check rejects surrogates only in exact fields
	t := reflect.TypeOf(into).Elem()
	switch tokens.PeekKind() { //nolint:exhaustive // all other kinds are handled alike
	case jsontext.KindNull:
		if t.Kind() == reflect.Pointer { // null is a valid value
			return false, nil
		}
		return false, checkRequired(fieldsOf(t), nil)
	case jsontext.KindBeginObject:
		isSet, err = checkObject(tokens, t)
	default:
		isSet, err = true, check(tokens, t, false)
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok && errors.Is(err, jsontext.ErrDuplicateName) {
		err = duplicate(syntax.JSONPointer.LastToken())
	}
	return isSet, err
}

const spaces = " \t\r\n"

// explain rewrites an error of encoding/json for the author of the text.
func explain(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("unexpected end of JSON")
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		text := fmt.Sprintf("cannot unmarshal %s into the field %s of type %s", wrong.Value, wrong.Field, wrong.Type)
		if wrong.Err != nil {
			text += ": " + wrong.Err.Error()
		}
		return errors.New(text)
	}
	return errors.New(strings.TrimPrefix(err.Error(), "json: "))
}

func duplicate(key string) error { return fmt.Errorf("duplicate key %.40q", key) }

// check reads the next value, which was decoded into the type t. t is nil if that type is unknown.
func check(tokens *jsontext.Decoder, t reflect.Type, isExact bool) error {
	switch tokens.PeekKind() { //nolint:exhaustive // all other kinds are handled alike
	case jsontext.KindBeginObject:
		_, err := checkObject(tokens, t)
		return err
	case jsontext.KindBeginArray:
		if _, err := tokens.ReadToken(); err != nil {
			return err
		}
		for tokens.PeekKind() != jsontext.KindEndArray {
			if err := check(tokens, elementOf(t), isExact); err != nil {
				return err
			}
		}
		_, err := tokens.ReadToken()
		return err
	}
	value, err := tokens.ReadValue()
	if err == nil && isExact && !value.IsValid() {
		return fmt.Errorf("%.80s contains an unpaired surrogate, which is not valid in UTF-8", value)
	}
	return err
}

// checkObject is like check for an object. It reports whether any key has a value other than null.
func checkObject(tokens *jsontext.Decoder, t reflect.Type) (isSet bool, _ error) {
	if _, err := tokens.ReadToken(); err != nil {
		return false, err
	}
	fields := fieldsOf(t)
	seen := map[string]bool{} // the fields read so far; an entry is false if the field's value was null
	for tokens.PeekKind() != jsontext.KindEndObject {
		key, err := tokens.ReadToken()
		if err != nil {
			return false, err
		}
		name := key.String()
		hasValue := tokens.PeekKind() != jsontext.KindNull
		isSet = isSet || hasValue
		f := field{typ: elementOf(t)}
		if i := slices.IndexFunc(fields, func(known field) bool { return strings.EqualFold(known.name, name) }); i >= 0 {
			f = fields[i]
			if _, isTwice := seen[f.name]; isTwice {
				return false, duplicate(f.name)
			}
			seen[f.name] = hasValue
		}
		if err := check(tokens, f.typ, f.isExact); err != nil {
			return false, err
		}
	}
	if _, err := tokens.ReadToken(); err != nil {
		return false, err
	}
	return isSet, checkRequired(fields, seen)
}

// field describes a struct field for JSON decoding.
type field struct {
	name                string
	typ                 reflect.Type
	isRequired, isExact bool
}

// fieldCache maps each decoded reflect.Type to its []field.
var fieldCache sync.Map

// fieldsOf returns the fields of a struct, and nil for any other type.
func fieldsOf(t reflect.Type) []field {
	if t = indirect(t); t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	cached, _ := fieldCache.Load(t)
	if fields, ok := cached.([]field); ok {
		return fields
	}
	var fields []field
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "-" && f.IsExported() && (!f.Anonymous || name != "") {
			fields = append(fields, field{cmp.Or(name, f.Name), f.Type, f.Tag.Get("required") != "", f.Tag.Get("exact") != ""})
		}
	}
	fieldCache.Store(t, fields)
	return fields
}

// elementOf returns the type of the elements of a slice or map, and nil for any other type.
func elementOf(t reflect.Type) reflect.Type {
	if t = indirect(t); t == nil || (t.Kind() != reflect.Slice && t.Kind() != reflect.Map) {
		return nil
	}
	return t.Elem()
}

func indirect(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

func checkRequired(fields []field, isSet map[string]bool) error {
	for _, f := range fields {
		if f.isRequired && !isSet[f.name] {
			return fmt.Errorf("%q is missing", f.name)
		}
	}
	return nil
}
