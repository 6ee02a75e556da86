// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Hidden replaces a secret in a text.
const Hidden = "[hidden]"

// These patterns define how the text of a setting is parsed. The Python and TypeScript packages
// implement the same rules, and all three are tested against settingtest/cases.json.
var (
	quotedLine = regexp.MustCompile(`^("[^"]*"|'[^']*')\s*([#;].*)?$`)
	comment    = regexp.MustCompile(`(^|\s)[#;].*`)
	tokenForm  = regexp.MustCompile(`^[!#-&(-~]*$`) // visible ASCII except quotes
	secretForm = regexp.MustCompile(`hwt_\w{16}|hawser-secret-1:|PRIVATE KEY-----`)
	// randomKey matches a key in hexadecimal or base64. Some file names match too.
	randomKey = regexp.MustCompile(`^([[:xdigit:]]{32,}|[[:alnum:]+/_-]{43,}=+)\s*$`)
)

// Clean returns the value in a variable, or in the text that [Decode] returns for a small file. It removes a
// UTF-8 byte order mark, comments, blank lines, and surrounding quotes and white space. A comment begins
// with # or ; at the start of a line or after white space. Use [Text] for paths and commands,
// which may contain these characters.
func Clean(text string) string {
	var lines []string
	for line := range strings.FieldsFuncSeq(strings.TrimLeft(text, "\ufeff"), func(r rune) bool { return r == '\r' || r == '\n' }) {
		line = strings.TrimSpace(line)
		if match := quotedLine.FindStringSubmatch(line); match != nil {
			line = match[1]
		} else {
			line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		}
		if line != "" {
			lines = append(lines, line)
		}
	}
	return strings.TrimSpace(unquote(strings.Join(lines, "\n")))
}

// CheckEncoding returns an error if value, a result of [Clean], looks like the remains of UTF-16. A shell
// that reads such a file drops its NUL bytes, but keeps its mark.
func CheckEncoding(value string) error {
	if strings.IndexRune(value, utf8.RuneError) == 0 || strings.Contains(value, "\x00") {
		return errUnmarked
	}
	return nil
}

// bearerPrefix matches the part of an HTTP header that precedes a token.
var bearerPrefix = regexp.MustCompile(`(?i)^(authorization:\s*)?bearer\s`)

// Token returns the token in a variable or in the content of a file, or "" if text has none. Its error does
// not quote text.
func Token(text string) (string, error) {
	plain, err := Decode([]byte(text))
	if err != nil {
		return "", err
	}
	if len(plain) == 0 || strings.Contains(text, "\x00") { // without its NUL bytes, UTF-16 decodes to unrelated characters
		text = string(plain)
	}
	token := Clean(text)
	if err := CheckEncoding(token); err != nil {
		return "", err
	}
	if bearerPrefix.MatchString(token) {
		return "", errors.New(`must contain only the token: remove "Bearer" and everything before it`)
	}
	if !tokenForm.MatchString(token) {
		return "", errors.New("must contain only the token, but has spaces, several lines, a stray quote or non-ASCII characters")
	}
	return token, nil
}

// CheckPath returns an error if path is a secret instead of the name of a file. Call it before
// opening a file of secrets, because errors of the file system quote the path.
func CheckPath(path string) error {
	if !secretForm.MatchString(path) && !randomKey.MatchString(path) {
		return nil
	}
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	return errors.New("the file name looks like a secret, and no such file exists; write the secret to a file, and give the name of that file")
}

// secretInText matches a token, a generated secret, a private key, and the user and password of a URL.
var secretInText = regexp.MustCompile(`hwt_\w{16,}|hawser-secret-1:[\w-]+|(?s:-----BEGIN [A-Z ]*PRIVATE KEY-----.*)|(://)[^\s/@]+(@)`)

// Redact returns text with every recognizable secret replaced by [Hidden].
func Redact(text string) string { return secretInText.ReplaceAllString(text, "${1}"+Hidden+"${2}") }

// MayHoldSecret reports whether an address contains a user name, a query or a token. Errors must
// not quote such an address.
func MayHoldSecret(address string) bool {
	return strings.ContainsAny(address, "@?") || secretForm.MatchString(address)
}
