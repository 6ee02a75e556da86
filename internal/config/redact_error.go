// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const secretName = `(?:password|passwd|passphrase|pwd|secret|token|credentials?|authorization|cookie|signature|` +
	`(?:api|access|secret|private|account|subscription)[ _-]?key)`

// secretPattern matches the credentials of other services. The first group of each match is kept.
type secretPattern struct {
	// clues lists substrings, at least one of which is in the squeezed form of every match. The search for
	// them is far cheaper than the pattern, which matters when thousands of agents fail at once.
	clues   []string
	pattern *regexp.Regexp
}

// nameClues are the clues of a secretName that is followed by a value.
var nameClues = []string{
	"password:", "passwd:", "passphrase:", "pwd:", "secret:", "token:", "credential:", "credentials:",
	"authorization:", "cookie:", "signature:", "key:", "provided:",
}

var foreignSecrets = []secretPattern{
	{
		[]string{"key:", "sig:", "?code:", "&code:", "auth:"},
		regexp.MustCompile(`(?i)([?&](?:key|sig|code|auth)=)[^\s&'"]+`),
	},
	{
		[]string{"bearer", "basic"},
		regexp.MustCompile(`(?i)(\b(?:bearer|basic) )(?:[a-z]*[\d_.~+/=-][\w.~+/=-]{5,}|[\w.~+/=-]{16,})`),
	},
	{nameClues, regexp.MustCompile(`(?i)((?:authorization|cookie)\s*[=:]\s*)[^\s'"][^\n'"]*`)},
	{nameClues, regexp.MustCompile(`(?i)(` + secretName + `\\?['"]?\s*[=:]\s*b?\\?['"])[^'"]+`)},
	{nameClues, regexp.MustCompile(`(?i)((?:` + secretName + `|api key provided)['"]?\s*[=:]\s*)[^\s&,;'")}\\]{2,}`)},
	{
		[]string{"k-", "k_", "ghp_", "gho_", "ghu_", "ghs_", "ghr_", "github_pat_", "glpat-", "xox", "hf_", "whsec_", "akia", "asia", "aiza"},
		regexp.MustCompile(`()\b(?:[sr]k[-_]|gh[pousr]_|github_pat_|glpat-|xox[a-z]-|hf_|whsec_|AKIA|ASIA|AIza)[\w-]{12,}`),
	},
	{[]string{"eyj"}, regexp.MustCompile(`()\beyJ[\w-]{8,}\.[\w-]+\.[\w-]*`)},
}

// squeeze returns text in lower case, without spaces, quotes and backslashes, and with ":" for "=".
func squeeze(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r), r == '"', r == '\'', r == '\\':
			return -1
		case r == '=':
			return ':'
		}
		return unicode.ToLower(unicode.ToUpper(r)) // like the patterns, fold the long s too
	}, text)
}

// RedactError returns the text of an application's error without recognizable secrets. Unlike [Redact], it also
// hides the credentials of other services, such as API keys and values that follow "password=".
func RedactError(text string) string {
	if !strings.ContainsAny(text, "0123456789:=_-.") { // fast path for plain words, such as the text "a message" in most health reports
		return text
	}
	text = Redact(text)
	squeezed := squeeze(text)
	isInText := func(clue string) bool { return strings.Contains(squeezed, clue) }
	for _, secret := range foreignSecrets {
		if slices.ContainsFunc(secret.clues, isInText) {
			text = secret.pattern.ReplaceAllString(text, "${1}"+Hidden)
		}
	}
	return text
}
