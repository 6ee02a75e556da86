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
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"sync"
	"unicode/utf8"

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
	switch err := decoder.Decode(into); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return false, errors.New("unexpected end of JSON")
	case err != nil:
		return false, errors.New(strings.TrimPrefix(err.Error(), "json: "))
	}
	if rest := bytes.Trim(text[decoder.InputOffset():], spaces); len(rest) > 0 {
		return false, fmt.Errorf("unexpected data after the value: %.20q", rest)
	}
	s, t := scanner{text}, reflect.TypeOf(into).Elem()
	if s.peek() == 'n' {
		return false, checkRequired(fieldsOf(t), nil)
	}
	return s.value(t, false)
}

const spaces = " \t\r\n"

// scanner walks valid JSON together with the type that it was decoded into.
type scanner struct{ rest []byte }

// peek skips spaces and separators, and returns the next byte.
func (s *scanner) peek() byte {
	s.rest = bytes.TrimLeft(s.rest, spaces+",:")
	return s.rest[0]
}

// value checks the next JSON value, and reports whether that value sets anything. t is the Go type
// that the value was decoded into, or nil if that type is unknown.
func (s *scanner) value(t reflect.Type, isExact bool) (isSet bool, err error) {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	first := s.peek()
	switch first {
	case '{':
		return s.object(t)
	case '[':
		for s.rest = s.rest[1:]; err == nil && s.peek() != ']'; {
			_, err = s.value(elementOf(t), isExact)
		}
		if err == nil {
			s.rest = s.rest[1:]
		}
	case '"':
		if quoted := s.quoted(); isExact && hasLoneSurrogate(quoted) {
			err = fmt.Errorf("%.80s contains an unpaired surrogate, which is not valid in UTF-8", quoted)
		}
	default:
		s.rest = bytes.TrimLeft(s.rest, "0123456789+-.Eaeflnrstu")
	}
	return first != 'n', err
}

func (s *scanner) object(t reflect.Type) (isSet bool, err error) {
	fields, seen := fieldsOf(t), map[string]bool{} // seen has an entry for each key read so far, which is false if the key's value was null
	for s.rest = s.rest[1:]; s.peek() != '}'; {
		f := field{name: unquote(s.quoted()), typ: elementOf(t)}
		for _, known := range fields {
			if strings.EqualFold(known.name, f.name) {
				f = known
			}
		}
		if _, isTwice := seen[f.name]; isTwice {
			return false, fmt.Errorf("duplicate key %.40q", f.name)
		}
		seen[f.name] = s.peek() != 'n'
		isSet = isSet || seen[f.name]
		if _, err := s.value(f.typ, f.isExact); err != nil {
			return false, err
		}
	}
	s.rest = s.rest[1:]
	return isSet, checkRequired(fields, seen)
}

// quoted consumes and returns the next string, including its quotes.
func (s *scanner) quoted() []byte {
	end := 1
	for ; s.rest[end] != '"'; end++ {
		if s.rest[end] == '\\' {
			end++
		}
	}
	quoted := s.rest[:end+1]
	s.rest = s.rest[end+1:]
	return quoted
}

func unquote(quoted []byte) string {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1])
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // cannot fail, because the JSON was validated
	return text
}

// hasLoneSurrogate reports whether decoding quoted produces a U+FFFD that is not in the input.
func hasLoneSurrogate(quoted []byte) bool {
	const replacement = string(utf8.RuneError)
	decoded := strings.Count(unquote(quoted), replacement)
	return decoded > 0 && decoded > bytes.Count(quoted, []byte(replacement))+bytes.Count(bytes.ToLower(quoted), []byte(`\ufffd`))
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
	if t == nil || t.Kind() != reflect.Struct {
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
	if t == nil || t.Kind() != reflect.Slice && t.Kind() != reflect.Map {
		return nil
	}
	return t.Elem()
}

func checkRequired(fields []field, isSet map[string]bool) error {
	for _, f := range fields {
		if f.isRequired && !isSet[f.name] {
			return fmt.Errorf("%q is missing", f.name)
		}
	}
	return nil
}
