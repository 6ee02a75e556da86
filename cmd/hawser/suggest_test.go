// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: whatever an agent is named, a suggested command gets exactly that name as its argument, also from
// an error message with other text to escape. Method: every command, through a real shell.
func TestSuggest_EveryCommandGetsItsArgument(t *testing.T) {
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("there is no POSIX shell")
	}
	app := (&program{stdout: io.Discard, stderr: io.Discard}).app()
	commands := leaves(app.Commands)
	for _, name := range []string{"--everywhere", "-h", "--", "x$(echo y)", "`echo y`", "a'; echo y; '", `a"b\c`, "*", "~", "a b ", "#"} {
		script := `hawser() { printf '%s\t' hawser "$@"; echo; }`
		for _, leaf := range commands {
			shown := escapeLines("\x1b: " + string(hawser.Suggest(leaf.HelpName, []string{name}, "--output", "json")))
			script += "\n" + strings.TrimPrefix(shown, `\x1b: `)
		}
		out, err := exec.CommandContext(t.Context(), shell, "-c", script).Output()
		lines := strings.Split(strings.TrimSuffix(string(out), "\t\n"), "\t\n")
		if err != nil || len(lines) != len(commands) {
			t.Fatalf("%q: %d lines for %d commands: %v", name, len(lines), len(commands), err)
		}
		for i, line := range lines {
			got, err := arrange(app, strings.Split(line, "\t"), func(string) string { return "" })
			if want := append(strings.Fields(commands[i].HelpName), "--output", "json", "--", name); err != nil || !slices.Equal(got, want) {
				t.Errorf("got %q, %v, want %q", got, err, want)
			}
		}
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
			word.WriteString(strings.Repeat("'", 300)) // long enough for shortenWords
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

// Claim: every output path prints a suggested command unchanged, and a shell passes exactly the
// original words to the command. Method: random text through sh, and through bash if it is installed.
func TestSuggest_RandomTextSurvivesTheShell(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	const before = "\u00ad\\ " // text on the same line that needs escaping
	paths := map[string]func(io.Writer, string){
		"escape":   func(w io.Writer, s string) { say(w, "%s\n", escape(s)) },
		"error":    func(w io.Writer, s string) { (&program{stderr: w}).report(errors.New(s)) },
		"table":    func(w io.Writer, s string) { newTable(s).write(w) },
		"terminal": func(w io.Writer, s string) { say(&safeTerminal{out: w}, "%s\n", s) },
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
