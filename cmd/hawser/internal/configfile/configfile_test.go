// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// shown formats settings as "line:name=values", with brackets around a list.
func shown(all []Setting) string {
	var texts []string
	for _, s := range all {
		values := strings.Join(s.Values, "|")
		if s.IsList {
			values = "[" + values + "]"
		}
		texts = append(texts, fmt.Sprintf("%d:%s=%s", s.Line, s.Name, values))
	}
	return strings.Join(texts, " ")
}

// Claim: a file yields the same settings regardless of the encoding and whitespace that an editor
// uses.
func TestRead_AsPeopleSaveFiles(t *testing.T) {
	const plain = "# node\nname: n1\n\njoin:\n  - a:1\n  - b:2 # second\nempty:\n"
	const want = "2:name=n1 4:join=[a:1|b:2] 7:empty="
	var wide strings.Builder
	for _, unit := range utf16.Encode([]rune("\ufeff" + plain)) {
		wide.Write([]byte{byte(unit), byte(unit >> 8)})
	}
	for kind, text := range map[string]string{
		"plain": plain, "byte order mark": "\ufeff" + plain, "CRLF": strings.ReplaceAll(plain, "\n", "\r\n"), "UTF-16": wide.String(),
		"tabs":       strings.NewReplacer("  - ", "\t-\t", ": n1", ":\tn1\t").Replace(plain),
		"quotes":     strings.NewReplacer("n1", `"n1"`, "a:1", "'a:1'", "empty:", `empty: ""`).Replace(plain),
		"no indent":  strings.ReplaceAll(plain, "  - ", "- "),
		"no newline": strings.TrimSuffix(plain, "\n"),
	} {
		file := filepath.Join(t.TempDir(), "hawser.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if all, errs := Read(file); shown(all) != want || errs != nil {
			t.Errorf("%s: %s, %v; want %s", kind, shown(all), errs, want)
		}
	}
}

// Claim: values are the literal text, without YAML's type conversions.
func TestParse_Values(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "# nothing\n": "", "---\n": "", "a: 007": "1:a=007", "a: yes": "1:a=yes", "a: null": "1:a=", "a: ~": "1:a=", "a: ~/d": "1:a=~/d",
		"a: [b, 'c d', ]": "1:a=[b|c d]", "a: :7480": "1:a=:7480", "a: '[::1]:7420'": "1:a=[::1]:7420", `a: 'C:\data'`: `1:a=C:\data`, "a: [\nb\n]\nc: d": "1:a=[b] 4:c=d",
	} {
		if all, errs := parse([]byte(text)); shown(all) != want || errs != nil {
			t.Errorf("%q: %s, %v; want %s", text, shown(all), errs, want)
		}
	}
}

// Claim: parse reports every error with its line number, and still returns the valid settings. No
// error contains a setting's value.
func TestParse_Faults(t *testing.T) {
	for text, want := range map[string]string{
		"a: b\nc:hunter2\ne=hunter2\nf: g": "line 2: expected NAME: VALUE|line 3: expected NAME: VALUE",
		"a: b\nc: [::1]:7420\nf: g":        "line 2: did not find expected node content; put a value with special characters",
		"a: b\nc: \"C:\\hunter2\"\nf: g":   "line 2: found unknown escape character",
		"a: b\nc:\n  d: hunter2\nf: g":     "line 2: c must be a plain value",
		"a: b\na: hunter2\nf: g":           "line 2: a is already set on line 1",
		"a: b\nc: *hunter\nf: g":           "line 2: unknown anchor",
		"a: b\n\"\": hunter2\nf: g":        "line 2: missing name",
	} {
		all, errs := parse([]byte(text))
		told := errors.Join(errs...)
		if told == nil || strings.Contains(told.Error(), "hunter2") || !strings.Contains(shown(all), "1:a=b") || !strings.Contains(shown(all), ":f=g") {
			t.Errorf("%q: %s, %v", text, shown(all), told)
			continue
		}
		lines := strings.Split(told.Error(), "\n")
		for i, beginning := range strings.Split(want, "|") {
			if i >= len(lines) || !strings.HasPrefix(lines[i], beginning) {
				t.Errorf("%q: %q, want %s", text, lines, want)
			}
		}
	}
	large := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(large, make([]byte, maxBytes+1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, errs := Read(large); len(errs) != 1 || !strings.Contains(errs[0].Error(), "too large for a configuration file") {
		t.Errorf("a large file: %v", errs)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("a: b\n\t- c\nd:e\n---\n: x"))
	f.Add([]byte("\ufeffa: [b,\r\n c]\r\nd: &x {e: *x}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		all, errs := parse(text)
		for _, s := range all {
			if s.Name == "" || s.Line < 1 {
				t.Errorf("%+v", s)
			}
		}
		for _, fault := range errs {
			if fault.Error() == "" {
				t.Error("a fault says nothing")
			}
		}
	})
}
