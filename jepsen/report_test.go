// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/jepsen/nemesis"
)

// Claim: Report.Unproved lists each requested fault that had no visible effect. It also flags a run
// in which no fault had an effect, unless faults were disabled.
func TestReport_Unproved(t *testing.T) {
	events := []nemesis.Event{{Fault: "a"}, {Fault: "a", Error: "no effect was seen"}, {Fault: "b", Error: "no effect was seen"}}
	for _, test := range []struct {
		asked  []string
		events []nemesis.Event
		want   []string
	}{
		{nil, events, nil},
		{nil, events[1:], []string{"any"}},
		{nil, nil, []string{"any"}},
		{[]string{"none"}, nil, nil},
		{[]string{"a"}, events, nil},
		{[]string{"a", "b", "c"}, events, []string{"b", "c"}},
	} {
		r := Report{Events: test.events}
		if got := r.Unproved(test.asked); !slices.Equal(got, test.want) {
			t.Errorf("asked for %q, with %v: %q, want %q", test.asked, test.events, got, test.want)
		}
	}
}

// Claim: a soak that is interrupted before it finds a problem reports no violation, and its report
// names the skipped faults.
func TestSoakSummary(t *testing.T) {
	s := &soakSummary{faults: map[string]*faultSummary{"a": {times: 2, without: 1}}, skipped: map[string]int{"upgrade": 3}}
	if code, err := s.code(nil); code != codeOK || err != nil {
		t.Errorf("nothing was found: code %d, %v", code, err)
	}
	if code, err := s.code([]string{"a", "upgrade"}); code != codeUnproved || err == nil {
		t.Errorf("a fault was skipped that was asked for: code %d, %v", code, err)
	}
	if text := s.text(time.Minute); !strings.Contains(text, "| upgrade | SKIPPED in 3 runs |") {
		t.Errorf("the fault that was skipped is not in the report:\n%s", text)
	}
	s.broken = []string{"versions"}
	if code, _ := s.code(nil); code != codeViolation {
		t.Errorf("something was found: code %d", code)
	}
}
