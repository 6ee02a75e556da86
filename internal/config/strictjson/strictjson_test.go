// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package strictjson

import (
	"encoding/json"
	"strings"
	"testing"
)

type order struct {
	On     bool              `json:"on" required:"true"`
	Names  []string          `json:"names" exact:"true"`
	Note   string            `json:"note"`
	Labels map[string]string `json:"labels"`
	Inner  *order            `json:"inner"`
	Raw    json.RawMessage   `json:"raw"`
}

var texts = map[string]string{ // maps input to a substring of the error; empty for success
	`{"on":false}`:                                  "",
	"\ufeff {\"on\" : true }\r\n":                   "",
	"\xff\xfe" + wide(`{"on":true}`):                "",
	`{"on":true,"labels":{"a":"\"","A":"\\"}}`:      "",
	`{"on":true,"raw":[1e-3,null,{"a":[]},false]}`:  "",
	`{"on":true,"note":"\ud83d"}`:                   "",
	`{"on":true,"names":["\ud83d\ude00","\uFFFD"]}`: "",
	``:                                       `"on" is missing`,
	`null`:                                   `"on" is missing`,
	`{}`:                                     `"on" is missing`,
	`{"on":null}`:                            `"on" is missing`,
	`{"on":true,"inner":{}}`:                 `"on" is missing`,
	`{"on":true}}`:                           "data after the value",
	`{"on":true}]`:                           "data after the value",
	`{"on":true} {}`:                         "data after the value",
	`{"on":true`:                             "unexpected end",
	`{"on":true,"on":false}`:                 "duplicate key",
	`{"on":true,"ON":false}`:                 "duplicate key",
	`{"on":true,"\u006fn":false}`:            "duplicate key",
	`{"on":true,"labels":{"a":"1","a":"2"}}`: "duplicate key",
	`{"on":true,"raw":[{"a":1,"a":2}]}`:      "duplicate key",
	`{"on":true,"off":true}`:                 "unknown field",
	"{\"on\":true,\"note\":\"J\xf6rg\"}":     "not UTF-8",
	wide(`{"on":true}`):                      "not UTF-8",
	"\xff\xfe" + wide(`{"note":"`) + "\x3d\xd8\"\x00": "UTF-16",
	`{"on":true,"names":["J\udcf6rg"]}`:               "surrogate",
}

func wide(ascii string) string { return strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }

// Claim: Decode accepts unambiguous input and returns a descriptive error otherwise.
func TestDecode(t *testing.T) {
	for text, want := range texts {
		_, err := Decode([]byte(text), new(order), RefuseUnknown)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// Claim: Decode reports that a JSON text sets something only if the text has a value other than
// null. Zero counts as a value.
func TestDecode_ReportsWhetherAnythingIsSet(t *testing.T) {
	for text, want := range map[string]bool{"": false, " null ": false, "{}": false, `{"n":null}`: false, `{"n":0}`: true} {
		if got, err := Decode([]byte(text), new(struct{ N int }), RefuseUnknown); got != want || err != nil {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

// Claim: no text makes Decode panic.
func FuzzDecode(f *testing.F) {
	for text := range texts {
		f.Add([]byte(text))
	}
	f.Fuzz(func(_ *testing.T, text []byte) {
		_, _ = Decode(text, new(order), IgnoreUnknown)
		_, _ = Decode(text, new(any), IgnoreUnknown)
	})
}

// Claim: an error names a field by its path, also in a struct type without a name.
func TestDecode_NamesTheField(t *testing.T) {
	var into struct{ Participants []struct{ Agent string } }
	_, err := Decode([]byte(`{"participants":[{"agent":1}]}`), &into, RefuseUnknown)
	if want := "cannot unmarshal number into the field participants.0.agent of type string"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
