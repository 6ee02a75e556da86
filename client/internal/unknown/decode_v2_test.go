// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package unknown

import (
	"encoding/json"
	"encoding/json/jsontext"
	"testing"
)

type streamed struct{ Steps int }

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	type plain streamed
	text, err := d.ReadValue()
	if err != nil {
		return err
	}
	return json.Unmarshal(text, (*plain)(s))
}

// Claim: a field that UnmarshalJSONFrom ignores is kept.
func TestDecode_UnmarshalJSONFrom(t *testing.T) {
	state, fields, err := Decode[streamed]([]byte(`{"Steps":1,"Coupon":"spring"}`))
	if err != nil {
		t.Fatal(err)
	}
	got, err := fields.Add([]byte(`{"Steps":1}`), state)
	if err != nil {
		t.Fatal(err)
	}
	if want := `{"Steps":1,"Coupon":"spring"}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
