// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"fmt"
	"net/http"
	"reflect"
)

// maxCauses bounds the number of errors that causes returns.
const maxCauses = 64

// causes returns err and the errors that it wraps, the outermost first.
func causes(err error) []error {
	var found []error
	for queue := []error{err}; len(queue) > 0 && len(found) < maxCauses; queue = queue[1:] {
		next := queue[0]
		if v := reflect.ValueOf(next); next == nil || v.Kind() == reflect.Pointer && v.IsNil() {
			continue
		}
		found = append(found, next)
		switch e := next.(type) { //nolint:errorlint // the loop unwraps one layer at a time
		case interface{ Unwrap() error }:
			queue = append(queue, e.Unwrap())
		case interface{ Unwrap() []error }:
			queue = append(queue, e.Unwrap()...)
		}
	}
	return found
}

// textOf returns the message of one error, with the response body if the error keeps it. The
// message of OpenAI's errors contains only the status.
func textOf(err error) string {
	text := fmt.Sprint(err) // unlike err.Error(), fmt recovers from a panic in the Error method
	if e, ok := err.(interface{ RawJSON() string }); ok {
		text += " " + e.RawJSON()
	}
	return text
}

// headerOf returns the response headers that one error keeps in a field, or nil.
func headerOf(err error) http.Header { return headerIn(reflect.ValueOf(err), 3) }

func headerIn(v reflect.Value, depth int) http.Header {
	if v = reflect.Indirect(v); v.Kind() != reflect.Struct || depth == 0 {
		return nil
	}
	for field, value := range v.Fields() {
		switch {
		case field.Type == reflect.TypeFor[http.Header]() && value.Len() > 0:
			h := http.Header{} // a copy, because Interface panics for an unexported field
			for key, values := range value.Seq2() {
				if values.Len() > 0 {
					h.Set(key.String(), values.Index(0).String())
				}
			}
			return h
		case field.Type == reflect.TypeFor[*http.Response](), field.Name == "Response", field.Anonymous:
			if h := headerIn(value, depth-1); h != nil {
				return h
			}
		}
	}
	return nil
}
