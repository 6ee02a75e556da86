// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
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

// fakeStream is a stream whose RecvMsg calls respond.
type fakeStream struct {
	grpc.ClientStream
	respond func() error
}

func (s fakeStream) RecvMsg(any) error { return s.respond() }

// receiveFromStream opens a monitored stream, and waits for one message.
func receiveFromStream(ctx context.Context, monitor *responseMonitor, respond func() error) error {
	open := func(context.Context, *grpc.StreamDesc, *grpc.ClientConn, string, ...grpc.CallOption) (grpc.ClientStream, error) {
		return fakeStream{respond: respond}, nil
	}
	stream, err := monitor.stream(ctx, nil, nil, "", open)
	if err != nil {
		return err
	}
	return stream.RecvMsg(nil)
}

// playResponses alternates between calls of a command and pauses of its consumer, until the command times out.
func playResponses(t *testing.T, rng *rand.Rand) {
	t.Helper()
	const timeout = 5 * time.Second
	ctx, monitor := newResponseMonitor(t.Context(), timeout)
	defer monitor.timer.Stop()
	call := func(ctx context.Context, respond func() error) error {
		if rng.IntN(2) == 0 {
			return receiveFromStream(ctx, monitor, respond)
		}
		invoke := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error { return respond() }
		return monitor.unary(ctx, "", nil, nil, nil, invoke)
	}
	fromNode := func(code hawser.Code) error { return wire.ToStatus(&hawser.Error{Code: code}, wire.Leader{}) }
	responses := []error{nil, io.EOF, fromNode(hawser.CodeRefused), fromNode(hawser.CodeNotFound), fromNode(hawser.CodePermissionDenied)}
	results := append([]error{context.Canceled, context.DeadlineExceeded, fromNode(hawser.CodeUnavailable)}, responses...)
	respond := func() error { return results[rng.IntN(len(results))] }
	var silence time.Duration
	record := func(err error) (hasResponse bool) {
		hasResponse = slices.Contains(responses, err)
		if hasResponse {
			silence = 0
		}
		return hasResponse
	}
	passTime := func(isWaiting bool) {
		for left := rng.IntN(8); left > 0 && silence < timeout; left-- {
			if rng.IntN(2) == 0 {
				record(call(t.Context(), respond)) //nolint:contextcheck // a background call does not have the command's context
			}
			time.Sleep(time.Second)
			synctest.Wait()
			if isWaiting {
				silence += time.Second
			}
			got := ctx.Err() != nil
			want := silence == timeout
			if got != want {
				t.Fatalf("timed out: %t, want %t (silence: %s, waiting: %t)", got, want, silence, isWaiting)
			}
		}
	}
	for ctx.Err() == nil {
		err := call(ctx, func() error {
			passTime(true)
			return respond()
		})
		if ctx.Err() == nil {
			hasResponse := record(err)
			passTime(!hasResponse) // after an error, the client waits for its retry
		}
	}
}
