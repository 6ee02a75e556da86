// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"slices"
	"strings"
)

// Suggestion is a command that a person can paste into a POSIX shell.
type Suggestion string

// Suggest builds a command, such as "hawser agent show", with arguments and flags. Every command that
// Hawser suggests with a name in it comes from here, because anybody may have chosen that name.
//
// Suggest quotes whatever a shell would interpret, except in command. Flags follow the arguments.
// If an argument begins with a dash, the flags and "--" come first, so that no argument counts as a flag.
func Suggest(command string, arguments []string, flags ...string) Suggestion {
	words := slices.Concat(arguments, flags)
	if slices.ContainsFunc(arguments, func(a string) bool { return strings.HasPrefix(a, "-") }) {
		words = slices.Concat(flags, []string{"--"}, arguments)
	}
	for _, word := range words {
		if word == "" || word[0] == '=' || strings.ContainsFunc(word, needsQuotes) { // zsh expands =NAME
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		command += " " + word
	}
	return Suggestion(strings.TrimPrefix(command, " "))
}

func needsQuotes(r rune) bool {
	isPlain := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("-_./:,=@+", r)
	return !isPlain
}

// InText returns the command for the middle of a sentence: in double quotes, unless it has quotes of its
// own. If a person pasted the double quotes too, a shell would ignore the quotes within them.
func (s Suggestion) InText() string {
	if strings.Contains(string(s), "'") {
		return string(s)
	}
	return `"` + string(s) + `"`
}

// showTxn suggests the command that shows a transaction.
func showTxn(id TxnID) Suggestion {
	var flags []string
	if id.Namespace != "" && id.Namespace != DefaultNamespace {
		flags = []string{"--namespace", id.Namespace}
	}
	return Suggest("hawser txn show", []string{id.ID}, flags...)
}
