// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package payload

import (
	"encoding/json"
	"math"
	"math/big"
	"net/netip"
	"testing"
	"time"
)

// appended has only the encoder that Go 1.27 has added.
type appended struct{ Text string }

func (a appended) AppendText(text []byte) ([]byte, error) { return append(text, a.Text...), nil }

func (a *appended) UnmarshalText(text []byte) error {
	a.Text = string(text)
	return nil
}

// Claim: EncodeStable writes the bytes of release 0.9.0. If this test fails with a new Go release, the open
// questions and the repeated transactions of running programs are no longer recognized. Describe the difference
// in docs/upgrade.md before you change a case.
func TestEncodeStable_Golden(t *testing.T) {
	type Base struct{ ID int }
	type tagged struct {
		Base
		Z, A    int
		Renamed int    `json:"renamed"`
		Empty   string `json:",omitempty"`
		Zero    Base   `json:",omitzero"`
		Quoted  int64  `json:",string"`
		Ignored int    `json:"-"`
	}
	type symbols struct {
		Price int `json:"price€"`
		Heat  int `json:"°C"`
	}
	type embedding struct {
		Inner Base `json:",embed"`
	}
	for _, c := range []struct {
		value any
		want  string
	}{
		{[]any{nil, true, []int(nil), []int{}, map[string]int(nil), (*int)(nil)}, `[null,true,null,[],null,null]`},
		{[]any{math.MinInt64, uint64(math.MaxUint64), new(big.Int).Lsh(big.NewInt(1), 70)}, `[-9223372036854775808,18446744073709551615,1180591620717411303424]`},
		{[]any{1.0, 0.1, 1e20, 1e21, 1e-6, 1e-7, float32(0.1), math.Copysign(0, -1), json.Number("1.50")}, `[1,0.1,100000000000000000000,1e+21,0.000001,1e-7,0.1,-0,1.50]`},
		{"<a&b> Zoë 😀 /", `"<a&b> Zoë 😀 /"`},
		{"\"\\\b\f\n\r\t\x00\x1f\x7f\u2028\u2029", `"\"\\\b\f\n\r\t\u0000\u001f` + "\x7f" + `\u2028\u2029"`},
		{[]any{[]byte{0xfb, 0xff}, [2]byte{1, 2}}, `["+/8=",[1,2]]`},
		{map[string]int{"b": 1, "a": 2, "B": 3, "é": 4, "😀": 5, "\uffff": 6}, `{"B":3,"a":2,"b":1,"é":4,"` + "\uffff" + `":6,"😀":5}`},
		{map[int]int{10: 1, 9: 2, -1: 3}, `{"-1":3,"10":1,"9":2}`},
		{map[netip.Addr]int{netip.IPv6Loopback(): 1}, `{"::1":1}`},
		{[]any{time.Date(2027, 1, 2, 3, 4, 5, 600, time.FixedZone("", 3600)), time.Second}, `["2027-01-02T03:04:05.0000006+01:00",1000000000]`},
		{tagged{Base: Base{1}, Z: 2, Quoted: 3, Ignored: 4}, `{"ID":1,"Z":2,"A":0,"renamed":0,"Quoted":"3"}`},
		{json.RawMessage(` {"b": 1.0, "a": "\u00e9<"} `), `{"b":1.0,"a":"\u00e9<"}`},

		// Go 1.26 wrote other bytes for these values.
		{"Zo\xc3", "\"Zo\ufffd\""},
		{symbols{1, 2}, `{"price€":1,"°C":2}`},
		{json.RawMessage("\"\u2028\""), `"\u2028"`},
		{appended{"a"}, `"a"`},
		{embedding{Base{1}}, `{"ID":1}`},
	} {
		got, err := EncodeStable("ask", "a", c.value)
		if err != nil || string(got) != c.want {
			t.Errorf("%#v: got %s and %v, want %s", c.value, got, err, c.want)
		}
	}
}
