// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"

	"github.com/urfave/cli/v2"
)

// Values of --output.
const (
	outputTable = "table"
	outputJSON  = "json"
)

func checkOutput(_ *cli.Context, format string) error {
	if format != outputTable && format != outputJSON {
		return UsageErrorf("--output %q: must be table or json", format)
	}
	return nil
}

// WantsJSON reports whether --output is json.
func WantsJSON(c *cli.Context) bool { return c.String(FlagOutput) == outputJSON }

// WriteJSON writes value as indented JSON. It also escapes the non-ASCII characters that a terminal
// could interpret.
func (env *Env) WriteJSON(value any) error {
	text, err := safeJSON(value, "")
	if err != nil {
		return err
	}
	return env.Printf("%s\n", env.stale.mark(text, ""))
}

// WriteLine writes value as JSON on one line.
func (env *Env) WriteLine(value any) error {
	line, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	return env.Printf("%s\n", escapeJSON(string(line)))
}

// Result writes value as JSON if --output is json, and the formatted text otherwise. The caller
// must escape args.
func (env *Env) Result(c *cli.Context, value any, format string, args ...any) error {
	if WantsJSON(c) {
		return env.WriteJSON(value)
	}
	return env.Printf(format, args...)
}

// ResultTable writes value as JSON if --output is json, and the table otherwise.
func (env *Env) ResultTable(c *cli.Context, value any, t *Table) error {
	if WantsJSON(c) {
		return env.WriteJSON(value)
	}
	return t.Write(env.Stdout)
}

// Printf writes formatted output to stdout.
func (env *Env) Printf(format string, args ...any) error {
	return writeResult(env.Stdout, fmt.Sprintf(format, args...))
}

func writeResult(w io.Writer, text string) error {
	if _, err := io.WriteString(w, text); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	return nil
}

// unsafeInJSON reports whether r must be escaped. Raw newlines occur only outside of strings.
func unsafeInJSON(r rune) bool { return r != '\n' && (r < ' ' || r > '~') && isUnsafeRune(r) }

// safeJSON returns value as indented JSON that is safe for a terminal. Every line except the first
// begins with prefix.
func safeJSON(value any, prefix string) (string, error) {
	text, err := json.MarshalIndent(value, prefix, "  ")
	if err != nil {
		return "", fmt.Errorf("write the result: %w", err)
	}
	return escapeJSON(string(text)), nil
}

// escapeJSON escapes the characters in JSON text that a terminal could interpret.
func escapeJSON(text string) string {
	if !strings.ContainsFunc(text, unsafeInJSON) {
		return text
	}
	var safe strings.Builder
	for _, r := range text {
		switch {
		case !unsafeInJSON(r):
			safe.WriteRune(r)
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			fmt.Fprintf(&safe, `\u%04x\u%04x`, high, low)
		default:
			fmt.Fprintf(&safe, `\u%04x`, r)
		}
	}
	return safe.String()
}

// Notef prints a notice for the user that is not part of the result. It ignores write errors, because
// a lost notice is no reason to fail.
func Notef(w io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }
