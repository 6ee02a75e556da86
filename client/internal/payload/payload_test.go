// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package payload

import (
	"encoding/json"
	"log/slog"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/internal/roundtrip"
)

// reply and union have decoders but no encoders, like the types of the model SDKs. Package sdktest tests
// the real types.
type reply struct {
	Note      string `json:"note"`
	Arguments union  `json:"arguments"`
	raw       string
}

func (r reply) RawJSON() string { return r.raw }

func (r *reply) UnmarshalJSON(data []byte) error {
	type plain reply
	r.raw = string(data)
	return json.Unmarshal(data, (*plain)(r))
}

type union struct{ OfString, raw string }

func (u *union) RawJSON() string { return u.raw }

func (u *union) UnmarshalJSON(data []byte) error {
	u.raw = string(data)
	u.OfString = strings.Trim(u.raw, `"`)
	return nil
}

// upper changes when it is decoded.
type upper string

func (u *upper) UnmarshalText(text []byte) error {
	*u = upper(strings.ToUpper(string(text)))
	return nil
}

const original = `{"arguments": "17", "note": "<a>"}`

func replyOf(text string, edits ...func(*reply)) (r reply) {
	r.UnmarshalJSON([]byte(text))
	for _, edit := range edits {
		edit(&r)
	}
	return r
}

// newEncoder returns an Encoder, and a function that lists the fields of which it has warned.
func newEncoder() (Encoder, func() string) {
	var log strings.Builder
	return Encoder{slog.New(slog.NewTextHandler(&log, nil)), new(roundtrip.Checker)}, func() string {
		var fields []string
		for _, match := range regexp.MustCompile(` field=(\S+)`).FindAllStringSubmatch(log.String(), -1) {
			fields = append(fields, match[1])
		}
		return strings.Join(fields, " ")
	}
}

func editNote(r *reply) { r.Note = "b" }

// Claim: a response keeps its JSON wherever it is, an edit is kept, and other values keep the output of
// encoding/json. None of them causes a warning.
func TestEncode_KeepsValues(t *testing.T) {
	type inner struct {
		Reply *reply `json:"r"`
	}
	r := replyOf(original)
	for _, c := range []struct {
		value any
		want  string
	}{
		{nil, `null`},
		{(*reply)(nil), `null`},
		{[]reply(nil), `null`},
		{r, original},
		{&r, original},
		{[]*reply{&r, nil}, `[` + original + `,null]`},
		{map[string]any{"a": r}, `{"a":` + original + `}`},
		{map[int]reply{7: r}, `{"7":` + original + `}`},
		{struct{ A any }{[]any{1, &r}}, `{"A":[1,` + original + `]}`},
		{struct{ inner }{inner{&r}}, `{"r":` + original + `}`},
		{replyOf(original, editNote), `{"arguments":"17","note":"b"}`},
		{reply{Note: "built"}, `{"note":"built"}`},
		{struct{ Z, A any }{[]any{"<", 1, nil}, big.NewInt(2)}, `{"Z":["<",1,null],"A":2}`},
		{json.RawMessage(`{"b": 1.0, "a": []}`), `{"b":1.0,"a":[]}`},
		{time.Unix(0, 0).UTC(), `"1970-01-01T00:00:00Z"`},
	} {
		encoder, warned := newEncoder()
		got, err := encoder.Encode("effect", "id", c.value)
		if err != nil || string(got) != c.want {
			t.Errorf("%#v: got %s and %v, want %s", c.value, got, err, c.want)
		}
		if warned() != "" {
			t.Errorf("%#v: got warnings of %q, want none", c.value, warned())
		}
	}
}

// Claim: each field that decoding changes is named once.
func TestEncode_Warns(t *testing.T) {
	type priced struct {
		reply
		Cost int
	}
	for _, c := range []struct {
		value any
		want  string
	}{
		{struct{ Name, count string }{"a", "1"}, "value.count"},
		{map[string]any{"id": 1<<53 + 1}, "value.id"},
		{map[string]any{"text": "\xff"}, "value.text"},
		{struct{ Names []upper }{[]upper{"a"}}, "value.Names"},
		{replyOf(original, func(r *reply) { r.Arguments.OfString = "18" }), "value.Arguments.OfString"},
		{replyOf(`{"extra":1}`, editNote), "value.extra"},
		{priced{replyOf(original), 3}, "value.Cost"},
		{struct{ *reply }{}, "value"},
	} {
		encoder, warned := newEncoder()
		for range 2 {
			if _, err := encoder.Encode("effect", "id", c.value); err != nil {
				t.Fatal(err)
			}
		}
		if warned() != c.want {
			t.Errorf("%#v: got warnings of %q, want %q", c.value, warned(), c.want)
		}
	}
}

// numberSet is encoded as a list in random order.
type numberSet map[int]bool

func (s numberSet) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s))) }

func (s *numberSet) UnmarshalJSON(data []byte) error {
	var numbers []int
	err := json.Unmarshal(data, &numbers)
	*s = numberSet{}
	for _, n := range numbers {
		(*s)[n] = true
	}
	return err
}

// Claim: the order in which a set encodes its items causes no warning.
func TestEncode_Set(t *testing.T) {
	type wrapped struct{ numberSet }
	encoder, warned := newEncoder()
	numbers := numberSet{}
	for n := range 30 {
		numbers[n] = true
		encoder.Encode("send", "a", numbers)
		encoder.Encode("send", "a", wrapped{numbers})
	}
	if warned() != "" {
		t.Errorf("got warnings of %q, want none", warned())
	}
}

// Claim: every payload is compared, unlike every state.
func TestEncode_ChecksEveryValue(t *testing.T) {
	encoder, warned := newEncoder()
	for _, value := range []upper{"A", "B", "c"} {
		encoder.Encode("send", "a", value)
	}
	if warned() != "value" {
		t.Errorf("got warnings of %q, want one for the third value", warned())
	}
}

// Claim: a response in a question, a transaction or a state keeps the output of encoding/json, and causes
// a warning.
func TestEncodeStable_OnlyWarns(t *testing.T) {
	encoder, warned := newEncoder()
	value := struct{ R reply }{replyOf(original)}
	got, err := encoder.EncodeStable("ask", "a", value)
	if want := `{"R":{"note":"<a>","arguments":{"OfString":"17"}}}`; err != nil || string(got) != want {
		t.Errorf("got %s and %v, want %s", got, err, want)
	}
	encoder.EncodeStable("ask", "a", map[string]any{"r": value.R})
	encoder.Losses.Saved(encoder.Logger, roundtrip.State{Value: value, Data: got})
	if want := "value.R value.R.Arguments.OfString value.r value.r.Arguments.OfString state.R.Arguments.OfString"; warned() != want {
		t.Errorf("got warnings of %q, want %q", warned(), want)
	}
}
