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

// Clean returns the value in the text of a variable or a small file. It decodes UTF-16, and removes a
// byte order mark, comments, blank lines, and surrounding quotes and white space. A comment begins
// with # or ; at the start of a line or after white space. Use [Text] for paths and commands,
// which may contain these characters.
func Clean(text string) string {
	if strings.Contains(text, "\x00") {
		text = strings.ReplaceAll(string(FromUTF16([]byte(text))), "\x00", "")
	}
	var lines []string
	for line := range strings.FieldsFuncSeq(trimMark(text), func(r rune) bool { return r == '\r' || r == '\n' }) {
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

// trimMark removes a leading byte order mark. It also removes a UTF-16 mark, which remains in the
// text after "$(cat FILE)" has dropped the NUL bytes.
func trimMark(text string) string {
	return strings.TrimLeftFunc(text, func(r rune) bool { return r == '\ufeff' || r == utf8.RuneError })
}

// bearerPrefix matches the part of an HTTP header that precedes a token.
var bearerPrefix = regexp.MustCompile(`(?i)^(authorization:\s*)?bearer\s`)

// Token returns the token in text, or "" if text has none. Its error does not quote text.
func Token(text string) (string, error) {
	plain := string(PlainText([]byte(text)))
	if first, size := utf8.DecodeRuneInString(strings.TrimLeft(plain, "\ufeff")); (first == utf8.RuneError && size > 0) || strings.Contains(plain, "\x00") {
		return "", errors.New("is not UTF-8; it may be UTF-16 that lacks a byte order mark, or that a shell has read; save it as UTF-8")
	}
	token := Clean(plain)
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
