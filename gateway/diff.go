// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const (
	// maxWholeValues limits the total size of the long values that one diff contains whole.
	maxWholeValues = 16 << 20
	// responseCopies estimates the memory of a response, as a multiple of its values' size.
	responseCopies = 4
)

// comparing holds the parameters that both kinds of diff request have.
type comparing struct {
	named
	reading
	carrying
	From uint64 `query:"from" required:"true" doc:"a version number, or 0 for the newest"`
	To   uint64 `query:"to" required:"true" doc:"a version number, or 0 for the newest"`
	Full bool   `query:"full" doc:"return long values whole, up to a total of 16 MiB; nodes before 0.10.0 reject it"`
}

func (in *comparing) readOptions() []client.ReadOption {
	if in.Full {
		return append(in.Consistency.options(), client.WholeValues(maxWholeValues))
	}
	return in.Consistency.options()
}

// answer reserves the memory for encoding whole values, and returns the response.
func (in *comparing) answer(d client.Diff) (*jsonview.Difference, error) {
	if in.Full {
		size := 0
		for _, c := range d.Changes {
			size += len(c.Old) + len(c.New)
		}
		if err := in.reservation.grow(responseCopies * size); err != nil {
			return nil, err
		}
	}
	return new(jsonview.OfDifference(d)), nil
}

func (s *Server) diff(ctx context.Context, in *comparing) (*jsonview.Difference, error) {
	d, err := in.agent().Diff(ctx, in.From, in.To, in.readOptions()...)
	if err != nil {
		return nil, err
	}
	return in.answer(d)
}

type decodedDiffRequest struct {
	comparing
	Split  uint64 `query:"split" required:"true" doc:"the size of the first document, in bytes"`
	States []byte `body:"state" doc:"two JSON documents without a separator: the versions from and to, as the caller has decoded them"`
}

// diffDecoded compares states that only the caller can decode, such as LangGraph's checkpoints in the
// console. It stores nothing.
func (s *Server) diffDecoded(ctx context.Context, in *decodedDiffRequest) (*jsonview.Difference, error) {
	if in.Split > uint64(len(in.States)) {
		return nil, invalid("split", "is greater than the size of the body")
	}
	from, err := in.agent().ShowVersion(ctx, in.From, in.Consistency.options()...)
	if err != nil {
		return nil, err
	}
	to, err := in.agent().ShowVersion(ctx, in.To, in.Consistency.options()...)
	if err != nil {
		return nil, err
	}
	older := client.Checkpoint{Version: from, State: in.States[:in.Split]}
	newer := client.Checkpoint{Version: to, State: in.States[in.Split:]}
	d, err := client.CompareContext(ctx, older, newer, in.readOptions()...)
	if err != nil {
		return nil, err
	}
	return in.answer(d)
}
