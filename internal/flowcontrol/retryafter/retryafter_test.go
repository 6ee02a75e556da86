// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package retryafter_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
)

func TestParse(t *testing.T) {
	const invalid = -1
	now := time.Date(2026, time.November, 6, 8, 49, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"0":                               0,
		" 30 ":                            30 * time.Second,
		"1.5":                             1500 * time.Millisecond,
		"7, 7":                            7 * time.Second,
		"86400":                           retryafter.Max,
		strings.Repeat("9", 400):          retryafter.Max,
		"Fri, 06 Nov 2026 08:49:37 GMT":   37 * time.Second,
		"Fri, 06 Nov 2026 08:49:37 UTC":   37 * time.Second,
		"Fri, 06 Nov 2026 09:49:37 +0100": 37 * time.Second,
		"Friday, 06-Nov-26 08:49:37 GMT":  37 * time.Second,
		"Fri Nov  6 08:49:37 2026":        37 * time.Second,
		"Fri, 06 Nov 2026 08:00:00 GMT":   0,
		"Fri, 31 Dec 9999 23:59:59 GMT":   retryafter.Max,
		"":                                invalid,
		"-30":                             invalid,
		"NaN":                             invalid,
		"Inf":                             invalid,
		"0x10":                            invalid,
		"soon":                            invalid,
	} {
		got, ok := retryafter.Parse(http.Header{"Retry-After": {text}}, now)
		if got != max(want, 0) || ok != (want != invalid) {
			t.Errorf("Parse(%q) = %v, %t; want %v", text, got, ok, want)
		}
	}
}

func TestParse_PrefersMilliseconds(t *testing.T) {
	for ms, want := range map[string]time.Duration{"250": 250 * time.Millisecond, "-1": 9 * time.Second} {
		for _, name := range []string{"Retry-After-Ms", "grpc-retry-pushback-ms"} {
			if got, _ := retryafter.Parse(http.Header{name: {ms}, "Retry-After": {"9"}}, time.Now()); got != want {
				t.Errorf("%s: %s gives %v, want %v", name, ms, got, want)
			}
		}
	}
}
