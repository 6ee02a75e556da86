// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// reportTestClock sets the response header Test-Clock, if the node has a test clock. The value is the
// time at which the request arrived, in milliseconds since 1970.
func (s *Server) reportTestClock(h http.Header) {
	if s.cfg.TestClock != nil {
		h.Set("Test-Clock", strconv.FormatInt(s.cfg.TestClock().UnixMilli(), 10))
	}
}

type advanceRequest struct {
	Advance struct {
		By           int64 `json:"by_ms" required:"true" doc:"the length of the jump; 0 only reads the time; all jumps together may not exceed 50 years"`
		AwaitWorkers bool  `json:"await_workers,omitempty" doc:"jump from timer to timer, and wait until no served agent is running or due before each jump and after the last one; fails if no worker takes a due agent for 10 s, or after a minute"`
	} `body:"json"`
}

type advanceAnswer struct {
	Time      int64 `json:"time_ms" doc:"the cluster time after the jump, in milliseconds since 1970"`
	NextTimer int64 `json:"next_timer_ms,omitempty" doc:"with await_workers, the time of the next timer, if there is one"`
}

// advanceClock moves a test clock forward. It does not retry, because the call is not idempotent.
func (s *Server) advanceClock(ctx context.Context, in *advanceRequest) (*advanceAnswer, error) {
	by := &durationpb.Duration{Seconds: in.Advance.By / 1000, Nanos: int32(in.Advance.By%1000) * int32(time.Millisecond)}
	ctx, stop := s.untilClosing(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, longestWait+ioTimeout) // the node gives up first, and reports why
	defer cancel()
	resp, err := hawserv1.NewClusterClient(s.node).AdvanceClock(ctx, &hawserv1.AdvanceClockRequest{By: by, AwaitWorkers: in.Advance.AwaitWorkers})
	if err != nil {
		return nil, wire.FromStatus(err)
	}
	out := &advanceAnswer{Time: resp.GetHeader().GetMachineTime().AsTime().UnixMilli()}
	if next := resp.GetNextTimer(); next != nil {
		out.NextTimer = next.AsTime().Add(time.Millisecond - 1).UnixMilli()
	}
	return out, nil
}
