// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"
)

// labelsOf parses the values of --label.
func labelsOf(c *cli.Context) (map[string]string, error) {
	labels := map[string]string{}
	for _, label := range c.StringSlice(flagLabel) {
		// Keep trailing spaces, but drop a newline that a script may leave in the value.
		key, value, found := strings.Cut(strings.TrimFunc(label, isControlSpace), "=")
		if !found || key == "" {
			return nil, usageErrorf("--%s %q: is not KEY=VALUE", flagLabel, label)
		}
		if first, isGiven := labels[key]; isGiven && first != value {
			return nil, usageErrorf("--%s: the key %q is given twice, with different values; a label has one value", flagLabel, key)
		}
		labels[key] = value
	}
	return labels, nil
}

func isControlSpace(r rune) bool { return unicode.IsControl(r) && unicode.IsSpace(r) }

// countTrue returns the number of true values.
func countTrue(choices ...bool) (n int) {
	for _, isMade := range choices {
		if isMade {
			n++
		}
	}
	return n
}
