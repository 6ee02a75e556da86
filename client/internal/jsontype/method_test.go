// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsontype

import (
	"encoding/json"
	"reflect"
	"testing"
)

// called records that encoding/json has called a method of the type that embeds it.
type called struct{ isCalled bool }

func (c *called) take() bool {
	isCalled := c.isCalled
	c.isCalled = false
	return isCalled
}

func (c *called) record() error {
	c.isCalled = true
	return nil
}

type (
	withJSON     struct{ called }
	withText     struct{ called }
	withAppender struct{ called }
	withOthers   struct{ called }
)

func (w *withJSON) MarshalJSON() ([]byte, error)            { return []byte("1"), w.record() }
func (w *withJSON) UnmarshalJSON([]byte) error              { return w.record() }
func (w *withText) MarshalText() ([]byte, error)            { return nil, w.record() }
func (w *withText) UnmarshalText([]byte) error              { return w.record() }
func (w *withAppender) AppendText(b []byte) ([]byte, error) { return b, w.record() }
func (w *withOthers) MarshalJSONTo(*json.Encoder) error     { return w.record() }
func (w *withOthers) UnmarshalJSONFrom(*json.Decoder) error { return w.record() }

// checkMethods compares the functions for methods with the calls that encoding/json makes for value.
func checkMethods(t *testing.T, value interface{ take() bool }) {
	t.Helper()
	kind := reflect.TypeOf(value)
	if _, err := json.Marshal(value); err != nil {
		t.Fatal(err)
	}
	if got, want := HasEncoder(kind), value.take(); got != want {
		t.Errorf("HasEncoder(%v) = %t, want %t", kind, got, want)
	}
	json.Unmarshal([]byte(`"text"`), value)
	if got, want := HasDecoder(kind), value.take(); got != want {
		t.Errorf("HasDecoder(%v) = %t, want %t", kind, got, want)
	}
	json.Unmarshal([]byte(`{}`), value)
	if got, want := HasJSONDecoder(kind), value.take(); got != want {
		t.Errorf("HasJSONDecoder(%v) = %t, want %t", kind, got, want)
	}
}

// Claim: a method is recognized exactly if encoding/json calls it.
func TestMethods(t *testing.T) {
	checkMethods(t, &called{})
	checkMethods(t, &withJSON{})
	checkMethods(t, &withText{})
	checkMethods(t, &withAppender{})
	checkMethods(t, &withOthers{})
}
