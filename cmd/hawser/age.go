// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// ageOf parses a flag with [ParseAge]. It returns 0 if the flag is not set.
func ageOf(c *cli.Context, flag string) (time.Duration, error) {
	if !c.IsSet(flag) {
		return 0, nil
	}
	return parseAge(flag, c.String(flag))
}

// parseAge parses the value of a flag that holds a retention period, such as 30d, 2w or 1d12h. The
// value consists of weeks, days of 24 hours and a Go duration, in that order. Each part is
// optional.
func parseAge(flag, text string) (time.Duration, error) {
	if strings.HasPrefix(text, "-") {
		return 0, usageErrorf("--%s %s: is negative", flag, text)
	}
	wrong := usageErrorf("--%s %q: is not a duration of at most 292 years, such as 2w, 30d, 1d12h or 90m", flag, text)
	age, rest := time.Duration(0), text
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"w", week}, {"d", day}} {
		digits, after, found := strings.Cut(rest, unit.name)
		if !found {
			continue
		}
		n, err := strconv.ParseUint(digits, 10, 63)
		if err != nil || n > uint64((math.MaxInt64-age)/unit.length) {
			return 0, wrong
		}
		age, rest = age+time.Duration(n)*unit.length, after //nolint:gosec // checked for overflow above
	}
	if rest == "" && text != "" {
		return age, nil
	}
	d, err := time.ParseDuration(rest)
	if err != nil || strings.ContainsAny(rest, "+-") || d > math.MaxInt64-age {
		return 0, wrong
	}
	return age + d, nil
}

// ageText formats d in the syntax of [ParseAge]. It uses weeks if d is a whole number of weeks, and
// otherwise starts with days.
func ageText(d time.Duration) string {
	if d >= week && d%week == 0 {
		return fmt.Sprintf("%dw", d/week)
	}
	var days string
	if d >= day {
		days = fmt.Sprintf("%dd", d/day)
	}
	rest := (d % day).String()
	if rest == "0s" && days != "" {
		return days
	}
	for _, none := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(rest, none) {
			rest = rest[:len(rest)-2]
		}
	}
	return days + rest
}
