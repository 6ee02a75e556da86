// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: a command times out exactly when it has waited for the timeout without any response. The time
// of its consumer never counts, whatever the client does in the background.
func TestResponseMonitor_Model(t *testing.T) {
	seed := testutil.Seed(t)
	for round := range uint64(200) {
		synctest.Test(t, func(t *testing.T) { playResponses(t, rand.New(rand.NewPCG(seed, round))) })
	}
}

// playResponses alternates between calls of a command and pauses of its consumer, until the command times out.
func playResponses(t *testing.T, rng *rand.Rand) {
	t.Helper()
	const timeout = 5 * time.Second
	ctx, monitor := newResponseMonitor(t.Context(), timeout)
	defer monitor.timer.Stop()
	call := func(ctx context.Context, respond func() error) error {
		invoke := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error { return respond() }
		return monitor.unary(ctx, "", nil, nil, nil, invoke)
	}
	results := []error{nil, io.EOF, context.Canceled, context.DeadlineExceeded}
	respond := func() error { return results[rng.IntN(len(results))] }
	var silence time.Duration
	record := func(err error) (isResponse bool) {
		isResponse = err == nil || errors.Is(err, io.EOF)
		if isResponse {
			silence = 0
		}
		return isResponse
	}
	passTime := func(isWaiting bool) {
		for left := rng.IntN(8); left > 0 && silence < timeout; left-- {
			if rng.IntN(2) == 0 {
				record(call(t.Context(), respond))
			}
			time.Sleep(time.Second)
			synctest.Wait()
			if isWaiting {
				silence += time.Second
			}
			if hasTimedOut := ctx.Err() != nil; hasTimedOut != (silence == timeout) {
				t.Fatalf("after a silence of %s, the context has the error %v (waiting: %t)", silence, ctx.Err(), isWaiting)
			}
		}
	}
	for ctx.Err() == nil {
		err := call(ctx, func() error {
			passTime(true)
			return respond()
		})
		if ctx.Err() == nil {
			isResponse := record(err)
			passTime(!isResponse) // after an error, the client waits for its retry
		}
	}
}
