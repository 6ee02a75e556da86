// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package health reports whether an instance of an agent is healthy. It runs periodic checks in the
// agent's process, and combines their results with the agent's progress into a verdict.
//
//	m, err := health.Start(health.Config{Progress: time.Minute, Checks: []health.Check{
//		{Name: "memory", Run: health.Memory(2 << 30)},
//		{Name: "model", Run: health.HTTP(nil, "https://model.example/healthz", 200), ReadyOnly: true},
//	}})
//	defer m.Close()
//	http.Handle("/", m.Handler())
//
// # The parts
//
// A [Judge] turns check results and steps into a [Verdict]. It has no clock and no goroutine. The
// caller passes in the times, so it accepts results from any source and is easy to test. A
// [Monitor] runs checks and evaluates each check separately.
//
// # Goroutines
//
// A monitor has one goroutine for each check, and a second goroutine while the check runs, so that
// it notices a hang. A hung check counts as failed at every interval, and does not start again
// until it has returned. [Monitor.Close] stops and joins these goroutines. If a check ignores its
// context, Close reports the check and leaves it running.
package health
