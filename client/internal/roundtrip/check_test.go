// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hawserdb/hawser/internal/testutil"
)

// pathOf returns the path that an error of this package names, or "" for nil.
func pathOf(err error) string {
	if err == nil {
		return ""
	}
	path, _, _ := strings.Cut(err.Error(), " would be lost")
	return path
}

func checkState(t *testing.T, value any) error {
	t.Helper()
	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return CheckState(value, data)
}

// sample is a value, and the path of the part that it loses.
type sample struct {
	value any
	want  string
	// isInDecoder is set if a decoder causes the loss, so that it does not occur within an interface.
	isInDecoder bool
}

func samples() []sample {
	var used atomic.Int64
	used.Store(1)
	return []sample{
		{value: (*left)(nil)},
		{value: counter{Name: "a zero value is no data"}},
		{value: struct {
			mu    *sync.Mutex
			cache int `json:"-"`
			index map[string]int
			Err   error
		}{new(sync.Mutex), 1, map[string]int{}, nil}},
		{value: []any{int64(large), big.NewInt(large), time.Now(), (*left)(nil), left{1}, name(1), oneWay{n: 1}}},
		{value: json.RawMessage("[ 9007199254740993 ]")},
		{value: durationpb.New(time.Second)},
		{value: structpb.NewStringValue("a")},
		{value: url.URL{Scheme: "https", Host: "a.test"}},
		{value: map[netip.Addr]time.Time{netip.IPv6Loopback(): time.Now()}},
		{value: shadowed{ID: 1}},
		{value: indirect{}},
		{value: "\xff"},
		{value: &sealed{1}},
		{value: []sealed{{1}}},
		{value: oneWay{hook: func() {}}},
		{value: signed{Text: "a"}},
		{value: forgetful{Kept: 1}},
		{value: variant{B: new(1)}},
		{value: defaulted{}},
		{value: []upper{" a\xff"}},
		{value: map[upper]int{"a": 1}},
		{value: short("abc")},
		{value: struct {
			Omitted color `json:",omitempty"`
			Zero    color `json:",omitzero"`
			Set     color
		}{Set: 2}},
		{value: sorted{{3, 0}, {0, 1}, {3, 0}, {2, 2}}},
		{value: numberSet{0: true, 1: true, 2: true, 3: true, 4: true}},
		{value: rounding{map[string]any{"a": 1, "b": left{2}}}},
		{value: numbered{"a"}},
		{value: day{time.Now()}},
		{value: forwarding{map[string]*counter{"a": {Name: "a"}}}},
		{value: managing{Part: counter{count: "1"}}},

		{value: counter{count: "1"}, want: "state.count"},
		{value: chain{Next: &chain{Items: []counter{{}, {count: "1"}}}}, want: "state.Next.Items.count"},
		{value: map[string]any{"a": []any{counter{count: "1"}}}, want: "state.a.count"},
		{value: []any{errors.New("x")}, want: "state.s"},
		{value: struct{ Err error }{errors.New("x")}, want: "state.Err"},
		{value: &used, want: "state.v"},
		{value: url.URL{User: url.User("ada")}, want: "state.User.username"},
		{value: twins{left{1}, right{}}, want: "state.left.ID"},
		{value: shadowed{left: left{1}}, want: "state.left.ID"},
		{value: stamped{time.Now(), "hidden by the promoted method"}, want: "state.Note"},
		{value: map[string]sealed{"a": {1}}, want: "state.a.n"},
		{value: forgetful{1, 2}, want: "state.Forgotten"},
		{value: defaulted{1, 7}, want: "state.twice"},
		{value: secret("hunter2"), want: "state"},

		{indirect{&left{1}}, "state.left", true},
		{oneWay{n: 1}, "state.n", true},
		{signed{"a", "1"}, "state.signature", true},
		{listing{{count: "1"}}, "state.counter.count", true},
		{forwarding{map[string]*counter{"a": {count: "1"}}}, "state.counter.count", true},
		{euros(500), "state", true},
		{short("abcd"), "state", true},
		{map[upper]int{"a": 1, "A": 1}, "state.a", true},
		{color(0), "state", true},
		{name(1), "state", true},
		{map[name]int{1: 1}, "state", true},
		{recent{1, 2, 3}, "state", true},
		{rounding{int64(large)}, "state.Value", true},
		{struct{ *time.Time }{new(time.Now())}, "state", true},
		{panicking{}, "state", true},
	}
}

// Claim: exactly the values that would lose data are refused, and the error names the field.
func TestCheckState(t *testing.T) {
	for _, s := range append(samples(), sample{}) {
		if err := checkState(t, s.value); pathOf(err) != s.want {
			t.Errorf("%#v: got %v, want a loss of %q", s.value, err, s.want)
		}
	}
}

// wrap returns a random container with v in it, and reports whether that container is an interface.
func wrap(rng *rand.Rand, v reflect.Value) (outer reflect.Value, isUntyped bool) {
	t := v.Type()
	switch rng.IntN(6) {
	case 0:
		outer = reflect.New(t)
		outer.Elem().Set(v)
	case 1:
		outer = reflect.Append(reflect.Zero(reflect.SliceOf(t)), v, v)
	case 2:
		outer = reflect.New(reflect.ArrayOf(1, t)).Elem()
		outer.Index(0).Set(v)
	case 3:
		outer = reflect.MakeMap(reflect.MapOf(reflect.TypeFor[int](), t))
		outer.SetMapIndex(reflect.ValueOf(7), v)
	case 4:
		outer = reflect.New(reflect.StructOf([]reflect.StructField{{Name: "At", Type: reflect.TypeFor[time.Time]()}, {Name: "Part", Type: t}})).Elem()
		outer.Field(1).Set(v)
	default:
		return reflect.ValueOf(map[string]any{"part": v.Interface()}), true
	}
	return outer, false
}

// Claim: the containers around a value do not change whether it is refused, except that an interface calls
// no decoder.
func TestCheckState_GeneratedTypes(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for _, s := range samples() {
		for range 30 {
			v, isLost := reflect.ValueOf(s.value), s.want != ""
			for range 1 + rng.IntN(4) {
				var isUntyped bool
				v, isUntyped = wrap(rng, v)
				if isUntyped && s.isInDecoder {
					isLost = false
				}
			}
			if err := checkState(t, v.Interface()); (err != nil) != isLost {
				t.Fatalf("%#v in a %v: got %v, want a loss: %t", s.value, v.Type(), err, isLost)
			}
		}
	}
}

// Claim: another codec is checked by its own results.
func TestCheckEncoded(t *testing.T) {
	type state struct {
		Counter counter
		ID      any
		At      time.Time
		Big     *big.Int
		Zero    *int
	}
	decode := func(data []byte, state any) error { return gob.NewDecoder(bytes.NewReader(data)).Decode(state) }
	for count, want := range map[string]string{"": "", "1": "state.Counter.count"} {
		value := &state{counter{"a", count}, int64(large), time.Now(), big.NewInt(large), new(0)}
		var data bytes.Buffer
		if err := gob.NewEncoder(&data).Encode(value); err != nil {
			t.Fatal(err)
		}
		if err := CheckEncoded(value, data.Bytes(), decode); pathOf(err) != want {
			t.Errorf("got %v, want a loss of %q", err, want)
		}
	}
	rounded := &state{ID: int64(large)}
	if err := CheckEncoded(rounded, fmt.Appendf(nil, `{"ID":%d}`, large), json.Unmarshal); pathOf(err) != "state.ID" {
		t.Errorf("got %v, want a loss of state.ID", err)
	}
}

// Claim: a type is refused if its declaration shows a loss.
func TestCheckType(t *testing.T) {
	for value, want := range map[any]string{
		new(counter):                           "value.count",
		new(*counter):                          "value.count",
		new(struct{ All map[int][]*counter }):  "value.All.count",
		new(struct{ Done chan int }):           "value.Done",
		new(fmt.Stringer):                      "value",
		new(any):                               "",
		new(url.URL):                           "",
		new([]*url.URL):                        "",
		new(struct{ Err error }):               "",
		new(struct{ mu sync.Mutex }):           "",
		new(shadowed):                          "",
		new(defaulted):                         "",
		new(big.Int):                           "",
		new(*durationpb.Duration):              "",
		new(struct{ Times map[int]time.Time }): "",
	} {
		if err := CheckType(reflect.TypeOf(value).Elem()); pathOf(err) != want {
			t.Errorf("%T: got %v, want a loss of %q", value, err, want)
		}
	}
}
