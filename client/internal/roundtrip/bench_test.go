// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package roundtrip

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
	"uuid"
)

// BenchmarkCheckState adds one message to a state of 1 MB. It reports the CPU time of encoding and checking the
// state, as a multiple of encoding alone. A step does more than that, so the check's share of a step is lower.
func BenchmarkCheckState(b *testing.B) {
	type message struct {
		Role, Content string
		At            time.Time
	}
	type call struct {
		Role, Content string
		Arguments     map[string]any
	}
	type identified struct {
		ID      uuid.UUID
		Content string
	}
	text := strings.Repeat("word ", 90)
	b.Run("structs", measure(message{"user", text, time.Now()}))
	b.Run("RawMessage", measure(json.RawMessage(fmt.Sprintf(`{"role":"user","content":%q}`, text))))
	b.Run("any", measure(call{"user", text, map[string]any{"path": "main.go", "from": 1}}))
	b.Run("methods", measure(identified{uuid.New(), text}))
}

func measure[M any](message M) func(*testing.B) {
	return func(b *testing.B) {
		b.Helper()
		var state struct{ Messages []M }
		for range 2000 {
			state.Messages = append(state.Messages, message)
		}
		var encoding, checking time.Duration
		for b.Loop() {
			state.Messages = append(state.Messages[:2000], message)
			began := cpuTime()
			data, err := json.Marshal(&state)
			if err != nil {
				b.Fatal(err)
			}
			encoded := cpuTime()
			if err := CheckState(&state, data); err != nil {
				b.Fatal(err)
			}
			encoding += encoded - began
			checking += cpuTime() - encoded
		}
		b.ReportMetric(float64(encoding+checking)/float64(encoding), "times-encoding")
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
