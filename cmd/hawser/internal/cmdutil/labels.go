// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"errors"
	"net/url"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"
)

// EncodedLabelFlag returns the --encoded-label flag, which accompanies every --label KEY=VALUE.
func EncodedLabelFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name: FlagEncodedLabel, KeepSpace: true,
		Usage: "like --label, with a percent-encoded `KEY=VALUE`; write = in a key as %3D",
	}
}

// LabelsFromFlag parses the values of --label and --encoded-label.
func LabelsFromFlag(c *cli.Context) (map[string]string, error) {
	labels := map[string]string{}
	for _, flag := range []string{FlagLabel, FlagEncodedLabel} {
		for _, label := range c.StringSlice(flag) {
			// Keep trailing spaces, but drop a newline that a script may leave in the value.
			key, value, found := strings.Cut(strings.TrimFunc(label, isControlSpace), "=")
			if !found || key == "" {
				return nil, UsageErrorf("--%s %q: expected KEY=VALUE", flag, label)
			}
			if flag == FlagEncodedLabel {
				var keyErr, valueErr error
				key, keyErr = url.PathUnescape(key)
				value, valueErr = url.PathUnescape(value)
				if errors.Join(keyErr, valueErr) != nil {
					return nil, UsageErrorf("--%s %q: invalid percent-encoding; write %% as %%25", flag, label)
				}
			}
			if first, isGiven := labels[key]; isGiven && first != value {
				return nil, UsageErrorf("--%s: the key %q is given twice with different values", flag, key)
			}
			labels[key] = value
		}
	}
	return labels, nil
}

// LabelArguments returns the flag and the flag's value that pass a label to a command.
func LabelArguments(key, value string) []string {
	if !strings.Contains(key, "=") {
		return []string{"--" + FlagLabel, key + "=" + value}
	}
	escape := strings.NewReplacer("%", "%25", "=", "%3D").Replace
	return []string{"--" + FlagEncodedLabel, escape(key) + "=" + escape(value)}
}

func isControlSpace(r rune) bool { return unicode.IsControl(r) && unicode.IsSpace(r) }
