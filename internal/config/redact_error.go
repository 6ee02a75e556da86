// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"regexp"
	"strings"
)

const secretName = `(?:password|passwd|passphrase|pwd|secret|token|credentials?|authorization|cookie|signature|` +
	`(?:api|access|secret|private|account|subscription)[ _-]?key)`

// foreignSecrets match the credentials of other services. The first group of each pattern is kept.
var foreignSecrets = []*regexp.Regexp{
	regexp.MustCompile(`(?i)([?&](?:key|sig|code|auth)=)[^\s&'"]+`),
	regexp.MustCompile(`(?i)(\b(?:bearer|basic) )(?:[a-z]*[\d_.~+/=-][\w.~+/=-]{5,}|[\w.~+/=-]{16,})`),
	regexp.MustCompile(`(?i)((?:authorization|cookie)\s*[=:]\s*)[^\s'"][^\n'"]*`),
	regexp.MustCompile(`(?i)(` + secretName + `\\?['"]?\s*[=:]\s*b?\\?['"])[^'"]+`),
	regexp.MustCompile(`(?i)((?:` + secretName + `|api key provided)['"]?\s*[=:]\s*)[^\s&,;'")}\\]{2,}`),
	regexp.MustCompile(`()\b(?:[sr]k[-_]|gh[pousr]_|github_pat_|glpat-|xox[a-z]-|hf_|whsec_|AKIA|ASIA|AIza)[\w-]{12,}`),
	regexp.MustCompile(`()\beyJ[\w-]{8,}\.[\w-]+\.[\w-]*`),
}

// RedactError returns the text of an application's error without recognizable secrets. Unlike [Redact], it also
// hides the credentials of other services, such as API keys and values that follow "password=".
func RedactError(text string) string {
	if !strings.ContainsAny(text, "0123456789:=_-.") { // fast path for plain words, such as the text "a message" in most health reports
		return text
	}
	text = Redact(text)
	for _, pattern := range foreignSecrets {
		text = pattern.ReplaceAllString(text, "${1}"+Hidden)
	}
	return text
}
