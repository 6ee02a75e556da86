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
		By int64 `json:"by_ms" required:"true" doc:"the length of the jump; 0 only reads the time; all jumps together may not exceed 50 years"`
	} `body:"json"`
}

type advanceAnswer struct {
	Time int64 `json:"time_ms" doc:"the cluster time after the jump, in milliseconds since 1970"`
}

// advanceClock moves a test clock forward. It does not retry, because the call is not idempotent.
func (s *Server) advanceClock(ctx context.Context, in *advanceRequest) (*advanceAnswer, error) {
	by := &durationpb.Duration{Seconds: in.Advance.By / 1000, Nanos: int32(in.Advance.By%1000) * int32(time.Millisecond)}
	resp, err := hawserv1.NewClusterClient(s.node).AdvanceClock(ctx, &hawserv1.AdvanceClockRequest{By: by})
	if err != nil {
		return nil, wire.FromStatus(err)
	}
	return &advanceAnswer{Time: resp.GetHeader().GetMachineTime().AsTime().UnixMilli()}, nil
}
