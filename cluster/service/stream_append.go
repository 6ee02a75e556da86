// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const opAppend = "append to stream"

// AppendStream implements hawserv1.StreamsServer.
func (s *Service) AppendStream(ctx context.Context, r *hawserv1.AppendStreamRequest) (*hawserv1.AppendStreamResponse, error) {
	arrived := time.Now()
	c, err := appendOf(r)
	if err != nil {
		return nil, err
	}
	ctx = propose.WithGroup(ctx, propose.Group{ID: r.GetGroup(), Size: r.GetGroupSize()})
	return routeCommand(ctx, s, command[*hawserv1.AppendStreamResponse]{
		request: r, op: opAppend, key: c.Agent.String(), Command: c,
		answer: func(h *hawserv1.Header, result fsm.Result) *hawserv1.AppendStreamResponse {
			return &hawserv1.AppendStreamResponse{Header: h, Last: result.Number, Pause: durationpb.New(s.streamPacer.Next(arrived, time.Now()))}
		},
	})
}

// appendOf validates r and returns its command.
func appendOf(r *hawserv1.AppendStreamRequest) (*stream.Append, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	c := &stream.Append{
		Agent: agent, Fence: r.GetFence(), Sequence: r.GetSequence(), Close: r.GetClose(), TTL: cmp.Or(r.GetTtl().AsDuration(), hawser.DefaultStreamTTL),
	}
	switch {
	case len(r.GetWriter()) != len(c.Writer) || c.Sequence == 0:
		return nil, invalid(opAppend, agent, "the call needs a writer id of 16 random bytes, and a sequence number from 1")
	case c.TTL < hawser.MinStreamTTL || c.TTL > hawser.MaxStreamTTL:
		return nil, invalid(opAppend, agent, "the TTL is %s, but must be between 1 second and 30 days", c.TTL)
	case len(r.GetEntries()) > hawser.MaxAppendEntries:
		return nil, appendTooLarge(agent, "the call has %d entries, but the limit is %d; split it", len(r.GetEntries()), hawser.MaxAppendEntries)
	}
	c.Writer, c.Entries = [16]byte(r.GetWriter()), make([]hawser.StreamEntry, len(r.GetEntries()))
	size, values := 0, 0
	for i, m := range r.GetEntries() {
		e := &c.Entries[i]
		*e = wire.StreamEntryFromProto(m)
		if err := wire.CheckStreamEntry(agent, e); err != nil {
			return nil, err
		}
		removeLineBreaks(e.Values)
		size, values = size+e.Size(), values+len(e.Values)
	}
	switch {
	case size > hawser.MaxAppendBytes:
		return nil, appendTooLarge(agent, "the call has %d bytes, but the limit is %d; split it", size, hawser.MaxAppendBytes)
	case values > hawser.MaxAppendValues:
		return nil, appendTooLarge(agent, "the call has %d values, but the limit is %d; split it", values, hawser.MaxAppendValues)
	}
	return c, nil
}

// removeLineBreaks compacts the valid JSON values that have line breaks between their tokens.
func removeLineBreaks(values []json.RawMessage) {
	for i, value := range values {
		if bytes.ContainsAny(value, "\r\n") {
			var line bytes.Buffer
			_ = json.Compact(&line, value) // cannot fail, because the value is valid
			values[i] = line.Bytes()
		}
	}
}

func appendTooLarge(agent hawser.AgentID, format string, args ...any) error {
	return hawser.Errorf(hawser.CodeTooLarge, opAppend, agent.String(), format, args...)
}
