// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/loadgen"
)

// Claim: the summary reports the operations per second of measured time, and the total number of
// errors.
func TestSummarise(t *testing.T) {
	var calls loadgen.Tally
	for range 10 {
		calls.Add(2 * time.Millisecond)
	}
	for range 3 {
		calls.Fail(errors.New("refused"))
	}
	got := summarise(Plan{Clients: 2, Agents: 4, Size: 8}, &calls, 5*time.Second)
	want := Result{Clients: 2, Agents: 4, Size: 8, DurationS: 5, Ops: 10, OpsS: 2, P50: 2, P99: 2, Max: 2, P95: 2, Errors: 3}
	if got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestCoresText(t *testing.T) {
	one := 0.137
	if text := coresText([]NodeCores{{Node: "n1", Leader: true, Cores: &one}, {Node: "n2"}}); text != "n1 (leader) 0.14, n2 unknown" {
		t.Errorf("printed as %q", text)
	}
}
