// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/hawserdb/hawser"
)

// Text returns the value of an environment variable without surrounding quotes and white space,
// which tools such as docker --env-file leave in. If the unmodified value is the name of an
// existing file, Text returns the value unchanged.
func Text(value string) string {
	tidied := tidy(value)
	if tidied != value {
		if _, err := os.Lstat(value); err == nil {
			return value
		}
	}
	return tidied
}

// Bool is like [Text] for booleans. It maps yes and on to "true", and no and off to "false".
func Bool(value string) string {
	tidied := tidy(value)
	switch strings.ToLower(tidied) {
	case "yes", "on":
		return "true"
	case "no", "off":
		return "false"
	}
	return tidied
}

// ExpandHome expands a leading ~/ to the home directory. Shells do not expand it after an equals sign,
// as in --data-dir=~/data, and neither do env files. If a directory named ~ exists, it returns
// path unchanged.
func ExpandHome(path string) string {
	rest, isShort := strings.CutPrefix(path, "~/")
	home, err := os.UserHomeDir()
	if !isShort || err != nil {
		return path
	}
	if _, err := os.Lstat("~"); err == nil {
		return path
	}
	return filepath.Join(home, rest)
}

// quoteThenComment matches a closing quote that is followed by a comment.
var quoteThenComment = regexp.MustCompile(`["']\s+[#;]`)

func tidy(value string) string {
	value = strings.TrimSpace(strings.TrimPrefix(value, "\ufeff"))
	if quoteThenComment.MatchString(value) { // the value ends with a comment, so a final quote belongs to the comment and must stay
		return value
	}
	return unquote(value)
}

func unquote(value string) string {
	if n := len(value); n >= 2 && (value[0] == '"' || value[0] == '\'') && value[n-1] == value[0] {
		return value[1 : n-1]
	}
	return value
}

// Split splits lists at commas and spaces, after [Clean]. It also removes quotes around single items.
func Split(lists ...string) []string {
	var items []string
	for _, list := range lists {
		for item := range strings.FieldsFuncSeq(Clean(list), func(r rune) bool { return r == ',' || r == '\ufeff' || unicode.IsSpace(r) }) {
			if item = strings.Trim(item, `"'`); item != "" {
				items = append(items, item)
			}
		}
	}
	return items
}

// hostAndPort matches an address that has no other parts.
var hostAndPort = regexp.MustCompile(`^([\w.-]+|\[[[:xdigit:]:.]+\])(:\d{1,5})?$`)

// Addresses splits lists of addresses like [Split] and removes duplicates. It reduces a URL to its
// host and port. An invalid address that may contain a secret is replaced by [Hidden], so that
// errors can quote the result.
func Addresses(lists ...string) []string {
	var addresses []string
	items := Split(lists...)
	mayHoldSecret := slices.ContainsFunc(items, MayHoldSecret)
	for _, a := range items {
		if _, place, isURL := strings.Cut(a, "://"); isURL {
			a = strings.TrimSuffix(place, "/")
		}
		if a = a[strings.LastIndex(a, "@")+1:]; mayHoldSecret && (MayHoldSecret(a) || !hostAndPort.MatchString(a)) {
			a = Hidden
		}
		if !slices.Contains(addresses, a) {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// ShellQuote quotes word for a shell. Use [hawser.Suggest] to build a whole command.
func ShellQuote(word string) string { return string(hawser.Suggest("", nil, word)) }
