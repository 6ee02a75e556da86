// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

// FlagTag is the name of the flag that [TagFlag] returns.
const FlagTag = "tag"

// TagFlag returns the repeatable flag --tag. Its values are literal.
func TagFlag(usage string) cli.Flag {
	return &cli.StringSliceFlag{Name: FlagTag, KeepSpace: true, Usage: usage + "; can be repeated"}
}

// TagFilter returns the options that restrict a list of agents to the tags in --tag, if it is set.
func TagFilter(c *cli.Context) []client.ListOption {
	if !c.IsSet(FlagTag) {
		return nil
	}
	return []client.ListOption{client.HasTags(c.StringSlice(FlagTag)...)}
}

// FormatTags returns the tags quoted and separated by spaces.
func FormatTags(tags []string) string {
	quoted := make([]string, len(tags))
	for i, tag := range tags {
		quoted[i] = strconv.Quote(tag)
	}
	return strings.Join(quoted, " ")
}
