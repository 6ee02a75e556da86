// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package retryafter reads the delay that a server requests before the next attempt.
package retryafter

import (
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Max is the longest delay that a server can request. The Python and TypeScript packages have
// the same limit.
const Max = time.Hour

// Parse returns the delay that the response headers h request, from 0 to [Max], and reports
// whether they contain a valid request. It reads Retry-After-Ms, Grpc-Retry-Pushback-Ms and
// Retry-After, in that order. Retry-After is a number of seconds, which may have a fraction, or
// an HTTP date (RFC 9110, section 10.2.3). A date before now gives 0.
func Parse(h http.Header, now time.Time) (time.Duration, bool) {
	for _, name := range []string{"Retry-After-Ms", "Grpc-Retry-Pushback-Ms"} {
		if delay, ok := Number(get(h, name), time.Millisecond); ok {
			return delay, true
		}
	}
	text := get(h, "Retry-After")
	if delay, ok := Number(text, time.Second); ok {
		return delay, true
	}
	at, err := http.ParseTime(strings.Replace(text, " UTC", " GMT", 1))
	if err != nil {
		at, err = time.Parse(time.RFC1123Z, text)
	}
	if err != nil {
		return 0, false
	}
	return min(max(at.Sub(now), 0), Max), true
}

// number matches a decimal number. A proxy may have joined repeated headers with commas.
var number = regexp.MustCompile(`^(\d+(?:\.\d*)?|\.\d+)\s*(?:,|$)`)

// Number converts a decimal number of units to a delay of at most [Max], and reports whether
// text is such a number.
func Number(text string, unit time.Duration) (time.Duration, bool) {
	match := number.FindStringSubmatch(text)
	if match == nil {
		return 0, false
	}
	n, _ := strconv.ParseFloat(match[1], 64) // the only possible error is an overflow, which gives +Inf
	return time.Duration(math.Round(min(n*float64(unit), float64(Max)))), true
}

// get is like h.Get, but also finds keys that are not canonical, such as those of gRPC metadata.
func get(h http.Header, name string) string {
	for key, values := range h {
		if strings.EqualFold(key, name) && len(values) > 0 {
			return strings.TrimSpace(values[0])
		}
	}
	return ""
}
