// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil"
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
		if got := Escape(test.in); got != test.want {
			t.Errorf("escape(%q) = %q, want %q", test.in, got, test.want)
		}
	}
}

// Claim: control sequences in labels and names reach the terminal escaped, in tables and in JSON,
// and the JSON still decodes to the original.
func TestOutput_EscapesLabels(t *testing.T) {
	for _, test := range hostile {
		if !utf8.ValidString(test.in) {
			continue // protobuf strings must be valid UTF-8
		}
		v := hawser.Version{Agent: hawser.AgentID{Namespace: "default", Name: "a"}, Number: 1, Labels: map[string]string{"k": test.in}, State: hawser.VersionLive}
		for _, asJSON := range []bool{false, true} {
			var out bytes.Buffer
			env := &Env{Stdout: &out}
			if err := PrintVersion(env, asJSON, v); err != nil {
				t.Fatal(err)
			}
			if i := strings.IndexFunc(out.String(), func(r rune) bool { return r != '\n' && isUnsafeRune(r) }); i >= 0 {
				t.Errorf("label %q, JSON %v: raw control character in %q", test.in, asJSON, out.String())
			}
			if !asJSON {
				continue
			}
			var back VersionView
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
	got := EscapeLines("open " + path + ": a" + strings.Repeat("ü", 5000) + " is\nno name")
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
		got := Escape(s)
		if strings.IndexFunc(got, isUnsafeRune) >= 0 || !utf8.ValidString(got) {
			t.Errorf("escape(%q) = %q", s, got)
		}
	})
}

// Claim: a table distinguishes a name with a trailing space from the name without it.
func TestTable_ShowsSpacesAtTheEnd(t *testing.T) {
	var shown strings.Builder
	if err := NewTable("a", "a ").Write(&shown); err != nil || shown.String() != "a  \"a \"\n" {
		t.Errorf("%q, %v", shown.String(), err)
	}
}

// randomWord returns text with shell syntax, control and format characters, and invalid UTF-8. It
// contains no NUL, which no argument can contain.
func randomWord(random *rand.Rand) string {
	pieces := []string{
		"'", "'", `"`, `\`, `\\`, `'\''`, " ", "\n", "\n", "\r", "\t", "-", "--", "=", "%s", `\n`, "~", "*", "!", "#", "{a,b}", "a", "7",
		"$(touch ran)", "`touch ran`", "; touch ran;", "$HOME", "\u00ad", "\u200b", "\u200d", "\u202e", "\u2028", "\u0085", "\ufffd", "ü", "🙂",
	}
	var word strings.Builder
	for range random.IntN(8) {
		switch n := random.IntN(200); {
		case n == 0:
			word.WriteString(strings.Repeat("'", 300)) // make the word long enough to trigger shortenWords
		case n < 20:
			word.WriteByte(byte(1 + random.IntN(255)))
		case n < 30:
			word.WriteRune(1 + random.Int32N(0x2fff))
		default:
			word.WriteString(pieces[random.IntN(len(pieces))])
		}
	}
	return word.String()
}

// Claim: a suggested command is printed unchanged by all output functions, and a shell parses it
// back into the original words. Method: commands with random arguments are run by sh, and by bash
// if it is installed.
func TestSuggest_RandomTextSurvivesTheShell(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	const before = "\u00ad\\ " // a prefix that needs escaping, printed on the same line as the command
	paths := map[string]func(io.Writer, string){
		"escape":   func(w io.Writer, s string) { Notef(w, "%s\n", Escape(s)) },
		"error":    func(w io.Writer, s string) { (&Env{Stderr: w}).ReportError(errors.New(s)) },
		"table":    func(w io.Writer, s string) { NewTable(s).Write(w) },
		"terminal": func(w io.Writer, s string) { Notef(&safeTerminal{out: w}, "%s\n", s) },
	}
	script := `hawser() { printf '%s\000' "$@"; }`
	var want []string
	for range 300 {
		argument, value := randomWord(random), randomWord(random)
		command := string(hawser.Suggest("hawser", []string{argument}, "--label", value))
		for name, write := range paths {
			var out bytes.Buffer
			if write(&out, before+command); !strings.HasSuffix(out.String(), " "+command+"\n") {
				t.Fatalf("%s prints %q as %q", name, command, &out)
			}
		}
		script += "\n" + command
		if strings.HasPrefix(argument, "-") {
			want = append(want, "--label", value, "--", argument)
		} else {
			want = append(want, argument, "--label", value)
		}
	}
	shells := []string{"sh"}
	if _, err := exec.LookPath("bash"); err == nil {
		shells = append(shells, "bash")
	}
	for _, name := range shells {
		shell := exec.CommandContext(t.Context(), name)
		shell.Dir, shell.Stdin = t.TempDir(), strings.NewReader(script)
		out, err := shell.CombinedOutput()
		got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
		if files, _ := os.ReadDir(shell.Dir); err != nil || len(files) > 0 || len(got) != len(want) {
			t.Fatalf("%s: error %v, created files %v, %d words instead of %d", name, err, files, len(got), len(want))
		}
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("%s: got %q, want %q", name, got[i], want[i])
			}
		}
	}
}

// Claim: a terminal receives text, newlines and tabs, but no control sequences, however the writes
// are split.
func TestTerminal_EscapesWhatItWouldObey(t *testing.T) {
	const (
		sent = "J\u00f6rg \U0001f600\t\\n\r\n\x1b[2J\x07\u009b\u202eover\rwrite\x9b\n\xe2\x82"
		want = "J\u00f6rg \U0001f600\t\\n\n" + `\x1b[2J\a\u009b\u202eover\rwrite\x9b` + "\n" + `\xe2\x82`
	)
	for cut := range len(sent) {
		var shown strings.Builder
		safe := &safeTerminal{out: &shown}
		Notef(safe, "%s", sent[:cut])
		Notef(safe, "%s", sent[cut:])
		if safe.Flush(); shown.String() != want {
			t.Errorf("cut at %d: %q", cut, shown.String())
		}
	}
}
