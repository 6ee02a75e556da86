// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/health/evaluator"
)

// Judge judges results and steps by limits, as the cluster's leader judges what instances
// report. It reads no clock and is not safe for concurrent use. Make one with [NewJudge].
//
//   - Note(Result) and Step(at, counter) tell it what has happened.
//   - Wait(at) and Resume(at) enclose a time in which no step is expected.
//   - Expect(progress) sets how long the counter of steps may stand still.
//   - Verdict(now) and State(now) judge. Results() and Passed() tell what was noted.
//   - Keep(n) limits how many results it keeps, and Size() is about what they take, in bytes.
type Judge = evaluator.Judge

// Limits say what a failure is. A zero value stands for the default.
//
//   - Failures int: so many failures in a row fail a check; 3. As many good results in a
//     row end the failure.
//   - Rate float64: this part of the results within Window fails a check; 0.5.
//   - Window time.Duration: 5 minutes.
//   - MinSample int: so many results within Window are needed for a rate and a trend; 10.
//   - ResponseTime time.Duration: a check that takes longer has failed; 5 s.
//   - Progress time.Duration: how long the counter of steps may stand still; for ever.
type Limits = evaluator.Limits

// Result is the result of one run of a check.
//
//   - At time.Time: when it ended.
//   - Took time.Duration: how long it took.
//   - Problem string: what was wrong, "" for nothing.
type Result = evaluator.Result

// Verdict is the judgement of a [Judge] on results and steps at one time.
//
//   - Failing bool: a limit is exceeded.
//   - Reasons []string: one for each limit that is exceeded.
//   - Failures int: the newest results that failed in a row.
//   - Idle time.Duration: how long there was no step, without declared waits.
//   - Trend hawser.HealthTrend: where the results are going.
//   - Last *Result: the newest result, nil if there is none.
type Verdict = evaluator.Verdict

// State says how a check has done for a while.
type State = hawser.HealthState

// The states, from the worst to the best, and the one of too few results.
const (
	Unhealthy = hawser.HealthUnhealthy
	Degrading = hawser.HealthDegrading
	Healthy   = hawser.HealthHealthy
	Unknown   = hawser.HealthUnknown
)

// NewJudge returns a judge that knows nothing yet. Errors match hawser.ErrInvalid.
func NewJudge(limits Limits) (*Judge, error) { return evaluator.New(limits) }
