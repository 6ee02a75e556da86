// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"fmt"
	"strconv"
	"unicode/utf8"
)

// All converts each item to its JSON form with the function of. The result is never nil.
func All[T, V any](items []T, of func(T) V) []V {
	views := make([]V, len(items))
	for i, item := range items {
		views[i] = of(item)
	}
	return views
}

// Optional converts an item to its JSON form with the function of. It returns nil if item is nil.
func Optional[T, V any](item *T, of func(T) V) *V {
	if item == nil {
		return nil
	}
	return new(of(*item))
}

// Fence is the fencing token of a claim or a lock. It is a string in JSON, because it can exceed
// the integers that JavaScript represents exactly.
type Fence uint64

// MarshalText implements encoding.TextMarshaler.
func (f Fence) MarshalText() ([]byte, error) { return strconv.AppendUint(nil, uint64(f), 10), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *Fence) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 10, 64)
	if err != nil {
		return fmt.Errorf("invalid fence %.40q: expected a number", text)
	}
	*f = Fence(n)
	return nil
}

// textOr returns b as text if it is UTF-8, and otherwise as bytes.
func textOr(b []byte) (*string, []byte) {
	if !utf8.Valid(b) {
		return nil, b
	}
	return new(string(b)), nil
}

// bytesOf returns text as bytes if text is not nil, and otherwise b. It is the reverse of textOr.
func bytesOf(text *string, b []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return b
}

func labelsOf(labels map[string]string) map[string]string {
	if labels == nil {
		return map[string]string{}
	}
	return labels
}
