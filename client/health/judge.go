// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/health/evaluator"
)

// Judge evaluates check results and steps against limits, in the same way as the cluster's leader
// evaluates the reports of instances. It reads no clock and is not safe for concurrent use. Create
// one with [NewJudge].
//
//   - Note(Result) records a result, and Step(at, counter) records progress.
//   - Wait(at) and Resume(at) enclose a period in which no step is expected.
//   - Expect(progress) sets the longest allowed time between steps.
//   - Verdict(now) and State(now) evaluate the recorded data.
//   - Results() returns the recorded results, and Passed() reports whether one of them is good.
//   - Keep(n) limits the number of results kept, and Size() estimates their size in bytes.
type Judge = evaluator.Judge

// Limits define when a check is failing. A zero field selects the default.
//
//   - Failures int: the number of consecutive failures that fail a check (default 3). The same
//     number of consecutive good results ends the failure.
//   - Rate float64: the fraction of failed results within Window that fails a check (default 0.5).
//   - Window time.Duration: the period for the rate and the trend (default 5 minutes).
//   - MinSample int: the number of results within Window that a rate and a trend need (default 10).
//   - ResponseTime time.Duration: a run that takes longer fails (default 5 s).
//   - Progress time.Duration: the longest allowed time between steps (default unlimited).
type Limits = evaluator.Limits

// Result is the result of one run of a check.
//
//   - At time.Time: when the run ended.
//   - Took time.Duration: the duration of the run.
//   - Problem string: why the run failed, or "" if it passed.
type Result = evaluator.Result

// Verdict is the evaluation of the results and steps at one time.
//
//   - Failing bool: whether a limit is exceeded.
//   - Reasons []string: one entry for each exceeded limit.
//   - Failures int: the number of consecutive failures among the newest results.
//   - Idle time.Duration: the time since the last step, excluding declared waits.
//   - Trend hawser.HealthTrend: the recent trend of the results.
//   - Last *Result: the newest result, or nil.
type Verdict = evaluator.Verdict

// State summarizes the recent results of a check.
type State = hawser.HealthState

// The health states, from worst to best. Unknown means that a check has too few results.
const (
	Unhealthy = hawser.HealthUnhealthy
	Degrading = hawser.HealthDegrading
	Healthy   = hawser.HealthHealthy
	Unknown   = hawser.HealthUnknown
)

// NewJudge returns an evaluator with no recorded results. Its errors match hawser.ErrInvalid.
func NewJudge(limits Limits) (*Judge, error) { return evaluator.New(limits) }
