// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
)

// This file implements the preconditions of RFC 9110, section 13. A state has no Last-Modified, so
// If-Modified-Since and If-Unmodified-Since are ignored, and a date in If-Range never matches.

// etag is a version number that is formatted as an HTTP entity tag, in quotes.
type etag uint64

func (e etag) String() string { return strconv.Quote(strconv.FormatUint(uint64(e), 10)) }

// tags is the value of If-Match or If-None-Match. It omits tags that are not version numbers,
// because they never match.
type tags struct {
	any          bool
	strong, weak []uint64
	// quotedStar is true if a tag is "*" in quotes. HTTP treats a quoted star as an ordinary tag,
	// but the caller probably meant the wildcard.
	quotedStar bool
}

// UnmarshalText implements encoding.TextUnmarshaler. It accepts numbers without quotes, because
// shells strip them. It also accepts a single number with extra quotes, as when a script quotes an
// ETag again.
func (t *tags) UnmarshalText(text []byte) error {
	const separators = ", \t"
	rest := strings.Trim(string(text), separators)
	if t.any = rest == "*"; t.any {
		return nil
	}
	if n, err := strconv.ParseUint(strings.Trim(rest, `"`), 10, 64); err == nil && n != 0 {
		t.strong = []uint64{n}
		return nil
	}
	for {
		tag, isWeak := strings.CutPrefix(rest, "W/")
		inner, isQuoted := strings.CutPrefix(tag, `"`)
		var ends bool
		if isQuoted {
			inner, rest, ends = strings.Cut(inner, `"`)
			rest = strings.TrimLeft(rest, " \t")
		} else {
			inner, rest, _ = strings.Cut(tag, ",")
		}
		n, err := strconv.ParseUint(strings.TrimSpace(inner), 10, 64)
		isVersion := err == nil && n != 0
		t.quotedStar = t.quotedStar || inner == "*"
		switch {
		case isQuoted && (!ends || rest != "" && rest[0] != ','), !isQuoted && !isVersion:
			return fmt.Errorf("%.40q must be * or a list of quoted versions, as returned in ETag", text)
		case isVersion && isWeak:
			t.weak = append(t.weak, n)
		case isVersion:
			t.strong = append(t.strong, n)
		}
		if rest = strings.TrimLeft(rest, separators); rest == "" {
			return nil
		}
	}
}

// one returns the version number if t consists of exactly one strong tag. t may be nil.
func (t *tags) one() (number uint64, ok bool) {
	if t == nil || len(t.strong) != 1 {
		return 0, false
	}
	return t.strong[0], true
}

// matches reports whether a version satisfies t as an If-Match condition. A version of 0 means that
// the agent has none. A nil t is always satisfied.
func (t *tags) matches(version uint64) bool {
	return t == nil || version != 0 && (t.any || slices.Contains(t.strong, version))
}

// noneMatches reports whether a version satisfies t as an If-None-Match condition. Unlike matches,
// it also compares weak tags.
func (t *tags) noneMatches(version uint64) bool {
	return t == nil || !t.matches(version) && !slices.Contains(t.weak, version)
}

// keepsRange reports whether a version satisfies the If-Range header. It returns true if the header
// is missing or contains the strong tag of that version.
func keepsRange(ifRange *string, version uint64) bool {
	return ifRange == nil || strings.Trim(*ifRange, `"`) == strconv.FormatUint(version, 10)
}

// unmet returns the error for a precondition that fails for the given version.
func unmet(agent hawser.AgentID, found hawser.Version) error {
	return &hawser.ConflictError{Agent: agent, Head: found}
}
