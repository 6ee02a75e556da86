// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package payload

import (
	"encoding/json"
	"errors"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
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

const original = `{"arguments": "17", "note": "<a>"}`

func replyOf(text string, edits ...func(*reply)) (r reply) {
	r.UnmarshalJSON([]byte(text))
	for _, edit := range edits {
		edit(&r)
	}
	return r
}

func editNote(r *reply) { r.Note = "b" }

// Claim: a response keeps its JSON wherever it is, an edit is kept, and other values keep the output of
// encoding/json.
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
		got, err := Encode("effect", "id", c.value)
		if err != nil || string(got) != c.want {
			t.Errorf("%#v: got %s and %v, want %s", c.value, got, err, c.want)
		}
	}
}

func checkRefusal(t *testing.T, err error, field string) {
	t.Helper()
	if !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), field+" would be lost") {
		t.Errorf("got %v, want ErrInvalid for %s", err, field)
	}
}

// Claim: a value that would lose data is refused, also in or beside a response.
func TestEncode_Refuses(t *testing.T) {
	type priced struct {
		reply
		Cost int
	}
	for field, value := range map[string]any{
		"value.count":              struct{ Name, count string }{"a", "1"},
		"value.Arguments.OfString": replyOf(original, func(r *reply) { r.Arguments.OfString = "18" }),
		"value.extra":              replyOf(`{"extra":1}`, editNote),
		"value.a.extra":            map[string]any{"a": replyOf(`{"extra":1}`, editNote)},
		"value.Cost":               priced{replyOf(original), 3},
	} {
		_, err := Encode("effect", "id", value)
		checkRefusal(t, err, field)
	}
}

// Claim: a question or a transaction refuses a response that the output of encoding/json does not restore.
func TestEncodeStable_Response(t *testing.T) {
	_, err := EncodeStable("ask", "a", struct{ R reply }{replyOf(original)})
	checkRefusal(t, err, "value.R.Arguments.OfString")
	_, err = EncodeStable("ask", "a", map[string]any{"r": replyOf(`{"extra":1}`)})
	checkRefusal(t, err, "value.r.extra")
}
