// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package exact

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

type inner struct{ Value any }

type nested struct {
	inner
	Pointer *inner
	Entries map[string]inner
	Array   [1]any
	Number  json.Number
}

// nestedOf returns a value with a and b in each kind of container.
func nestedOf(a, b any) nested {
	both := []any{a, map[string]any{"a": a, "b": b}, b, "9007199254740993"}
	return nested{inner{a}, &inner{both}, map[string]inner{"a": {a}, "b": {b}}, [1]any{b}, "1"}
}

// Claim: every integer in an interface keeps its digits, and the other numbers remain float64 values.
func TestUnmarshal_Integers(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	numbers := []string{"9007199254740992", "9007199254740993", "1152921504606846976", "18446744073709551615", "1000000000000000000000"}
	for range 300 {
		numbers = append(numbers, fmt.Sprint(rng.Int64()>>rng.IntN(16)), fmt.Sprint(-rng.Int64()))
	}
	for _, number := range numbers {
		data, err := json.Marshal(nestedOf(json.Number(number), 1.5))
		if err != nil {
			t.Fatal(err)
		}
		var got nested
		if err := Unmarshal(data, &got); err != nil {
			t.Fatal(err)
		}
		if want := nestedOf(got.Value, 1.5); !reflect.DeepEqual(got, want) {
			t.Fatalf("got %#v, want %#v", got, want)
		}
		digits := fmt.Sprint(got.Value)
		if f, ok := got.Value.(float64); ok {
			digits = fmt.Sprintf("%.0f", f)
		}
		again, err := json.Marshal(got.Value)
		if err != nil || digits != number || string(again) != number {
			t.Fatalf("%s: got the value %s with the JSON %s, %v", number, digits, again, err)
		}
	}
}

// Claim: a large integer changes neither the other numbers nor the texts that are rejected.
func TestUnmarshal_LikeJSON(t *testing.T) {
	var got any
	err := Unmarshal([]byte(`[9007199254740993,1,1e18,1000000000000000000,0.12345678901234568]`), &got)
	if want := []any{json.Number("9007199254740993"), 1.0, 1e18, 1e18, 0.12345678901234568}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v and %v, want %#v", got, err, want)
	}
	for _, text := range []string{`[9007199254740993] 1`, `[9007199254740993,1e999]`, `[9007199254740993`} {
		if Unmarshal([]byte(text), new(any)) == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}
