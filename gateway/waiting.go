// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

// scanTimeout limits the search of one request, which then returns partial results.
const lookTime = time.Second

type waitingRequest struct {
	space
	paged
	reading
	Prefix string `query:"prefix" doc:"the first segments of the agents' names"`
}

type waitingAnswer struct {
	Waiting  []jsonview.Waiting `json:"waiting" doc:"by the names of the agents"`
	Next     string             `json:"next" doc:"the page to ask for next, empty after the last; a page before the last may be short or empty"`
	LookedTo string             `json:"looked_to,omitempty" doc:"the last agent that was looked at, if another page follows"`
}

// waits lists the items that wait for a person.
func (s *Server) waits(ctx context.Context, in *waitingRequest) (*waitingAnswer, error) {
	answer, begun := &waitingAnswer{Next: in.Page}, time.Now()
	looked := client.Looked(func(to string) bool {
		answer.LookedTo = to
		return time.Since(begun) < lookTime
	})
	var err error
	answer.Waiting, err = collect(in.client.Waiting(ctx, in.Prefix, append(in.listOptions(in.paged, &answer.Next), looked)...), jsonview.OfWaiting)
	if answer.Next == "" {
		answer.LookedTo = ""
	}
	return answer, err
}
