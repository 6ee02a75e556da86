// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
)

// Claim: agent.Run waits after every error of a call, except a permanent one.
func TestDo_ErrorIsTroubleOfTheTarget(t *testing.T) {
	t.Parallel()
	ours := errors.New("the prompt is too long")
	classify := func(err error) call.Class {
		if errors.Is(err, ours) {
			return call.ClassPermanent
		}
		return call.ClassUnknown
	}
	for _, c := range []struct {
		err   error
		waits bool
	}{
		{errors.New("the model is having a bad day"), true},
		{call.Unknown(errors.New("no idea")), true},
		{status.Error(codes.Internal, "oops"), true},
		{call.Permanent(errors.New("503 Service Unavailable")), false},
		{ours, false},
		{status.Error(codes.InvalidArgument, "no"), false},
		{errors.New("401 Unauthorized"), false},
		{hawser.ErrTooLarge, false},
	} {
		p, err := call.New(call.Config{Classify: classify})
		if err != nil {
			t.Fatal(err)
		}
		_, err = call.Do(t.Context(), p, "model", func(context.Context) (int, error) { return 0, c.err })
		if waits := agent.IsTransient(fmt.Errorf("ask: %w", err)); waits != c.waits {
			t.Errorf("%v: waits %t", err, waits)
		}
		if agent.IsTransient(call.Permanent(err)) {
			t.Errorf("%v: waits although the program says otherwise", err)
		}
	}
}
