// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Suggestion is a command that a person can paste into a POSIX shell. It is one line of printable
// UTF-8. Print it unchanged: escaping it again breaks its quotes.
type Suggestion string

// Suggest builds a command, such as "hawser agent show", with arguments and flags. Hawser builds
// every suggested command that contains a name with Suggest, because names are untrusted input.
//
// Suggest quotes whatever a shell would interpret, except in command. Flags follow the arguments.
// If an argument begins with a dash, the flags and "--" come first, so that no argument counts as a
// flag. Control characters, format characters and invalid UTF-8 are written as "$(printf '\ooo')".
// A shell drops NUL bytes, because no argument can contain one.
func Suggest(command string, arguments []string, flags ...string) Suggestion {
	words := slices.Concat(arguments, flags)
	if slices.ContainsFunc(arguments, func(a string) bool { return strings.HasPrefix(a, "-") }) {
		words = slices.Concat(flags, []string{"--"}, arguments)
	}
	for _, word := range words {
		command += " " + quote(word)
	}
	return Suggestion(strings.TrimPrefix(command, " "))
}

// quote returns printable text that a POSIX shell expands to word.
func quote(word string) string {
	if word == "" {
		return "''"
	}
	if word[0] != '=' && !strings.ContainsFunc(word, needsQuotes) { // zsh expands =NAME
		return word
	}
	var quoted strings.Builder
	body := strings.TrimRight(word, "\n")
	for rest := body; rest != ""; {
		n := printablePrefix(rest)
		if n > 0 {
			quoted.WriteString("'" + strings.ReplaceAll(rest[:n], "'", `'\''`) + "'")
			rest = rest[n:]
			continue
		}
		// Command substitution removes trailing newlines, so put the character after a newline into
		// the same substitution.
		for n < len(rest) && (n == 0 || rest[n-1] == '\n' || printablePrefix(rest[n:min(n+utf8.UTFMax, len(rest))]) == 0) {
			_, size := utf8.DecodeRuneInString(rest[n:])
			n += size
		}
		quoted.WriteString(`"$(printf '`)
		for _, b := range []byte(rest[:n]) {
			fmt.Fprintf(&quoted, `\%03o`, b)
		}
		quoted.WriteString(`')"`)
		rest = rest[n:]
	}
	// Take each trailing newline from IFS, which a shell initializes to space, tab and newline. The
	// shorter form $'\n' does not work in dash.
	return quoted.String() + strings.Repeat(`"${IFS#??}"`, len(word)-len(body))
}

// printablePrefix returns the length of the longest prefix of s that a terminal displays as text
// without interpreting it.
func printablePrefix(s string) int {
	for i, r := range s {
		isInvalid := r == utf8.RuneError && !strings.HasPrefix(s[i:], string(utf8.RuneError))
		if isInvalid || !isJoiner(r) && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) {
			return i
		}
	}
	return len(s)
}

func needsQuotes(r rune) bool {
	isPlain := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("-_./:,=@+", r)
	return !isPlain
}

// InText formats the command for use inside a sentence. It encloses the command in double quotes,
// unless the command already contains quotes. A person might paste the enclosing quotes too, and a
// shell would then ignore the inner quotes.
func (s Suggestion) InText() string {
	if strings.ContainsAny(string(s), `'"`) {
		return string(s)
	}
	return `"` + string(s) + `"`
}

// showTxn suggests the command that shows a transaction.
func showTxn(id TxnID) Suggestion {
	return Suggest("hawser txn show", []string{id.ID}, namespaceFlags(id.Namespace)...)
}

// namespaceFlags is NamespaceFlags of internal/suggest, which this package may not import.
func namespaceFlags(namespace string) []string {
	if namespace == "" || namespace == DefaultNamespace {
		return nil
	}
	return []string{"--namespace", namespace}
}
