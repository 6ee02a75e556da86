// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
)

var hostile = []struct{ in, want string }{
	{"plain", "plain"},
	{"größe 日本 🙂", "größe 日本 🙂"},
	{`back\slash and "quote"`, `back\slash and "quote"`},
	{"\x1b[2Jcleared", `\x1b[2Jcleared`},
	{"\x1b]0;title\x07", `\x1b]0;title\a`},
	{"c1 \u009b31m", `c1 \u009b31m`},
	{"line\nbreak\ttab", `line\nbreak\ttab`},
	{"right \u202eto left", `right \u202eto left`},
	{"bad \xff utf8", `bad \xff utf8`},
	{"\x1b with \"quote\"", `\x1b with "quote"`},
	{"del \x7f", `del \x7f`},
}

// Claim: terminal control sequences are escaped, and ordinary text is unchanged.
func TestEscape_Table(t *testing.T) {
	for _, test := range hostile {
		if got := escape(test.in); got != test.want {
			t.Errorf("escape(%q) = %q, want %q", test.in, got, test.want)
		}
	}
}

// Claim: control sequences in labels and names reach the terminal escaped, in tables and in JSON,
// and the JSON still decodes to the original.
func TestOutput_EscapesLabels(t *testing.T) {
	for _, test := range hostile {
		if !utf8.ValidString(test.in) {
			continue // the protocol carries only UTF-8
		}
		v := hawser.Version{Agent: hawser.AgentID{Namespace: "default", Name: "a"}, Number: 1, Labels: map[string]string{"k": test.in}, State: hawser.VersionLive}
		for _, asJSON := range []bool{false, true} {
			var out bytes.Buffer
			p := &program{stdout: &out}
			if err := p.printVersion(asJSON, v); err != nil {
				t.Fatal(err)
			}
			if i := strings.IndexFunc(out.String(), func(r rune) bool { return r != '\n' && dangerous(r) }); i >= 0 {
				t.Errorf("label %q, JSON %v: raw control character in %q", test.in, asJSON, out.String())
			}
			if !asJSON {
				continue
			}
			var back versionView
			if err := json.Unmarshal(out.Bytes(), &back); err != nil || back.Labels["k"] != test.in {
				t.Errorf("label %q came back as %q, %v", test.in, back.Labels["k"], err)
			}
		}
	}
}

// Claim: an overlong word in a message is truncated at a character boundary. Other words are kept,
// including a long path.
func TestEscapeLines_ShortensWords(t *testing.T) {
	path := strings.Repeat("/folder", 140)
	got := escapeLines("open " + path + ": a" + strings.Repeat("ü", 5000) + " is\nno name")
	if want := "open " + path + ": a" + strings.Repeat("ü", 49) + "... (10001 bytes) is\nno name"; got != want {
		t.Errorf("got %q", got)
	}
}

// Claim: for any input, the output is valid UTF-8 without control characters.
func FuzzEscape(f *testing.F) {
	for _, test := range hostile {
		f.Add(test.in)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got := escape(s)
		if strings.IndexFunc(got, dangerous) >= 0 || !utf8.ValidString(got) {
			t.Errorf("escape(%q) = %q", s, got)
		}
	})
}

// Claim: a table distinguishes a name with a trailing space from the name without it.
func TestTable_ShowsSpacesAtTheEnd(t *testing.T) {
	var shown strings.Builder
	if err := newTable("a", "a ").write(&shown); err != nil || shown.String() != "a  \"a \"\n" {
		t.Errorf("%q, %v", shown.String(), err)
	}
}

// Claim: a reason in another encoding is rejected instead of being stored corrupted.
func TestReason_IsUTF8(t *testing.T) {
	var out strings.Builder
	args := []string{"hawser", "agent", "quarantine", "a", "--reason", "J\xf6rg", "--endpoints", "127.0.0.1:0", "--timeout", "1ms"}
	if code := run(t.Context(), args, strings.NewReader(""), &out, &out, func(string) string { return "" }); code != codeUsage || !strings.Contains(out.String(), "not UTF-8") {
		t.Errorf("code %d: %s", code, &out)
	}
}
