// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of tags.
const (
	// MaxTag is the maximum length of a tag in bytes.
	MaxTag = 117
	// MaxTags is the maximum number of tags on an agent.
	MaxTags = 16
	// MaxQueryTags is the maximum number of tags in a query.
	MaxQueryTags = 4
	// MaxLostTags is the maximum length of [Version].LostTags.
	MaxLostTags = 64
	// MaxOrder is the highest order of a tagged agent. Every JSON parser reads it exactly.
	MaxOrder = 1<<53 - 1
)

// ManyLostTags is the only entry of [Version].LostTags if an agent has lost more than [MaxLostTags] tags.
const ManyLostTags = "\x00"

// NewTag converts tag with [Normalize], so that each tag has one spelling. It returns an
// error that matches [ErrInvalid] unless the result is 1 to [MaxTag] bytes of UTF-8 without control
// characters.
func NewTag(tag string) (string, error) {
	if len(tag) <= 4*MaxTag { // normalization cannot shorten a longer text to MaxTag
		tag = Normalize(tag)
	}
	switch {
	case tag == "":
		return "", invalid("tag", tag, "is empty")
	case len(tag) > MaxTag:
		return "", invalid("tag", strings.ToValidUTF8(tag[:40], "?")+"...", fmt.Sprintf("has %d bytes, the limit is %d; use an id or a hash of the value", len(tag), MaxTag))
	case !utf8.ValidString(tag):
		return "", invalid("tag", tag, "is not UTF-8")
	case strings.ContainsFunc(tag, unicode.IsControl):
		return "", invalid("tag", tag, "contains a control character")
	}
	return tag, nil
}
