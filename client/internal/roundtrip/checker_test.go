// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"encoding/json"
	"errors"
	"log/slog"
	"math/big"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
)

// warned returns the fields of which check warns.
func warned(check func(*Checker, *slog.Logger)) string {
	var out strings.Builder
	var c Checker
	for range 3 {
		check(&c, slog.New(slog.NewTextHandler(&out, nil)))
	}
	var fields []string
	for _, match := range regexp.MustCompile(` field=(\S+)`).FindAllStringSubmatch(out.String(), -1) {
		fields = append(fields, match[1])
	}
	return strings.Join(fields, " ")
}

type (
	counter struct{ Name, count string }
	left    struct{ ID int64 }
	right   struct{ ID int64 }
	twins   struct {
		left
		right
	}
	stamped struct {
		time.Time
		Note string
	}
	healthy struct {
		left
		mu    *sync.Mutex
		cache int `json:"-"`
		At    time.Time
		Big   *big.Int
		Raw   json.RawMessage
		Proto *durationpb.Duration
		Next  *healthy
		Empty []int `json:",omitempty"`
		Any   []any
	}
)

// sealed has methods with pointer receivers, and oneWay has no decoder.
type (
	sealed struct{ n int }
	oneWay struct{ n int }
)

func (s *sealed) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"n": s.n}) }

func (s *sealed) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &struct{ N *int }{&s.n})
}

func (o oneWay) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"n": o.n}) }

// signed encodes a member that it does not decode, like the request types of openai-go.
type signed struct{ Text, signature string }

func (s signed) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"Text": s.Text, "signature": s.signature})
}

func (s *signed) UnmarshalJSON(data []byte) error {
	type plain signed
	return json.Unmarshal(data, (*plain)(s))
}

// defaulted has only a decoder, which replaces a zero value.
type defaulted struct{ Limit int }

func (d *defaulted) UnmarshalJSON(data []byte) error {
	type plain defaulted
	err := json.Unmarshal(data, (*plain)(d))
	d.Limit = cmp.Or(d.Limit, 5)
	return err
}

const large = 1<<53 + 1

// Claim: each field that a restore would not return is named once, and no other field is named.
func TestChecker_Saved(t *testing.T) {
	for _, c := range []struct {
		value any
		want  string
	}{
		{nil, ""},
		{(*left)(nil), ""},
		{&healthy{
			left: left{large}, mu: new(sync.Mutex), cache: 1, At: time.Now(), Big: big.NewInt(large), Raw: []byte("[ 9007199254740993 ]"),
			Proto: durationpb.New(time.Second), Next: &healthy{}, Empty: []int{},
			Any: []any{int64(1 << 53), int64(1e18), 0.12345678901234568, json.RawMessage(`"\"9007199254740993"`), time.Now(), (*left)(nil)},
		}, ""},
		{counter{count: "1"}, "state.count"},
		{struct{ All map[string][]*counter }{}, "state.All.count"},
		{map[string]any{"a": []any{counter{}}}, "state.a.count"},
		{map[string]any{"id": int64(large)}, "state.id"},
		{map[string]any{"id": uint64(1 << 60)}, "state.id"},
		{struct{ A, B, C any }{left{-large}, big.NewInt(large), json.Number("9007199254740993")}, "state.A.ID state.B state.C"},
		{twins{left{1}, right{}}, "state.left.ID"},
		{stamped{time.Now(), "hidden by the promoted method"}, "state.Note"},
		{struct{ *time.Time }{new(time.Now())}, "state"},
		{&sealed{1}, ""},
		{[]sealed{{1}}, ""},
		{sealed{1}, "state.n"},
		{&map[string]sealed{"a": {1}}, "state.a.n"},
		{&oneWay{1}, "state.n"},
		{&[]signed{{Text: "a"}}, ""},
		{&[]signed{{"a", "1"}, {"b", "2"}}, "state.signature"},
		{struct{ A, B signed }{B: signed{"a", "1"}}, "state.B.signature"},
		{&defaulted{1}, ""},
		{&defaulted{}, "state.Limit"},
		{struct{ Text string }{"\xff"}, "state.Text"},
		{struct{ Err error }{errors.New("x")}, "state.Err.s state"},
	} {
		data, err := json.Marshal(c.value)
		got := warned(func(checker *Checker, log *slog.Logger) { checker.Saved(log, State{Value: c.value, Data: data}) })
		if err != nil || got != c.want {
			t.Errorf("%#v: got warnings of %q (%v), want %q", c.value, got, err, c.want)
		}
	}
}

// Claim: another codec is checked by its own results.
func TestChecker_OtherCodec(t *testing.T) {
	value := struct {
		Counter counter
		ID      any
		At      time.Time
	}{counter{"a", "1"}, int64(large), time.Now()}
	var data bytes.Buffer
	err := gob.NewEncoder(&data).Encode(value)
	decode := func(data []byte, state any) error { return gob.NewDecoder(bytes.NewReader(data)).Decode(state) }
	got := warned(func(c *Checker, log *slog.Logger) {
		c.Saved(log, State{Value: value, Data: data.Bytes(), Decode: decode})
	})
	if err != nil || got != "state.Counter.count" {
		t.Errorf("got warnings of %q (%v), want only the unexported field", got, err)
	}
}

// Claim: a stored integer is reported if the type of the state rounds it.
func TestChecker_Restored(t *testing.T) {
	var value struct {
		Exact int64
		Meta  map[string]any
	}
	data := []byte(`{"Exact":9007199254740993,"Meta":{"n":1,"id":9007199254740993}}`)
	if got := warned(func(c *Checker, log *slog.Logger) { c.Restored(log, State{Value: &value, Data: data}) }); got != "state.Meta.id" {
		t.Errorf("got warnings of %q, want state.Meta.id", got)
	}
}

// BenchmarkSaved compares the check of a large untyped state with its encoding.
func BenchmarkSaved(b *testing.B) {
	var state struct{ Messages []map[string]any }
	for i := range 1000 {
		state.Messages = append(state.Messages, map[string]any{"role": "user", "tokens": i, "content": strings.Repeat("word ", 40)})
	}
	data, err := json.Marshal(state)
	b.Run("encode", func(b *testing.B) {
		for b.Loop() {
			data, err = json.Marshal(state)
		}
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Run("check", func(b *testing.B) {
		var c Checker
		for b.Loop() {
			c.Saved(slog.Default(), State{Value: &state, Data: data})
		}
	})
}
