// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

type streamAppendRequest struct {
	named
	Fence  jsonview.Fence `header:"Hawser-Fence" doc:"the fence of the claim under which the caller writes"`
	Append streamAppend   `body:"json"`
}

// streamAppend is the body of an append. It is an alias, so that its schema has no name of its own.
type streamAppend = struct {
	Writer   nonce         `json:"writer" required:"true" doc:"32 random hex digits that identify the writer, which has one request in flight at a time"`
	Sequence uint64        `json:"sequence" required:"true" doc:"the number of this request, from 1. A number at or below the writer's newest one changes nothing, so retries are safe"`
	Entries  []streamEntry `json:"entries,omitempty" doc:"up to 1000 entries, with up to 10000 values and 256 KiB in all"`
	TTL      uint64        `json:"ttl_ms,omitempty" doc:"how long the stream keeps each event: 1 second to 30 days; default: 1 day"`
	Close    bool          `json:"close,omitempty" doc:"end the stream until its next chunk"`
}

type streamEntry struct {
	Step    string            `json:"step,omitempty" doc:"the step's name, up to 512 bytes; default: the current turn, which a save with the label hawser.streamed commits"`
	Attempt string            `json:"attempt,omitempty" doc:"with values: up to 64 bytes that identify the attempt. A new attempt resets the step first"`
	Values  []json.RawMessage `json:"values,omitempty" doc:"one value of up to 64 KiB for each chunk"`
	Reset   bool              `json:"reset,omitempty" doc:"instead of values: discard the step's chunks"`
	Commit  bool              `json:"commit,omitempty" doc:"instead of values: mark the step as complete"`
}

type streamAppendAnswer struct {
	Last  string `json:"last" doc:"the id of the stream's newest event"`
	Pause int64  `json:"pause_ms" doc:"the time to leave between this request and the next; it rises with the cluster's load"`
}

// appendStream appends to an agent's output stream with a single call to the node. It does not
// retry, because the node itself retries across an election, and the writer must see an overload at
// once.
func (s *Server) appendStream(ctx context.Context, in *streamAppendRequest) (*streamAppendAnswer, error) {
	return s.sendAppend(ctx, appendToProto(in.id, in.Fence, &in.Append))
}

func appendToProto(id hawser.AgentID, fence jsonview.Fence, a *streamAppend) *hawserv1.AppendStreamRequest {
	return &hawserv1.AppendStreamRequest{
		Agent: wire.AgentToProto(id), Fence: uint64(fence), Writer: a.Writer[:], Sequence: a.Sequence, Ttl: millisToProto(a.TTL), Close: a.Close,
		Entries: jsonview.All(a.Entries, func(e streamEntry) *hawserv1.StreamEntry { return wire.StreamEntryToProto(hawser.StreamEntry(e)) }),
	}
}

func (s *Server) sendAppend(ctx context.Context, req *hawserv1.AppendStreamRequest) (*streamAppendAnswer, error) {
	resp, err := hawserv1.NewStreamsClient(s.node).AppendStream(ctx, req)
	if err != nil {
		return nil, wire.FromStatus(err)
	}
	last := hawser.StreamPosition{Generation: hawser.Generation(resp.GetHeader().GetGeneration()), Number: resp.GetLast()}
	return &streamAppendAnswer{Last: last.String(), Pause: resp.GetPause().AsDuration().Milliseconds()}, nil
}

// millisToProto converts milliseconds to a duration without overflow.
func millisToProto(ms uint64) *durationpb.Duration {
	return &durationpb.Duration{Seconds: int64(ms / 1000), Nanos: int32(ms%1000) * int32(time.Millisecond)}
}

type signRequest struct {
	named
	Options struct {
		TTL uint64 `json:"ttl_ms,omitempty" doc:"how long the URL is valid: 1 second to 7 days; default: 1 hour"`
	} `body:"options"`
}

type signAnswer struct {
	Path    string    `json:"path" doc:"the path and query, which are valid at every node"`
	URL     string    `json:"url" doc:"the path at the address to which this request was sent"`
	Expires time.Time `json:"expires"`
}

func (s *Server) signStream(ctx context.Context, in *signRequest) (*signAnswer, error) {
	req := &hawserv1.SignStreamRequest{Agent: wire.AgentToProto(in.id), Ttl: millisToProto(in.Options.TTL)}
	resp, err := callNode(ctx, hawserv1.NewStreamsClient(s.node).SignStream, req)
	return &signAnswer{Path: resp.GetPath(), Expires: resp.GetExpires().AsTime()}, err
}

// complete implements completer.
func (a *signAnswer) complete(h http.Header, r *http.Request) {
	h.Set("Cache-Control", "no-store")
	if a.URL = "http://" + r.Host + a.Path; r.TLS != nil {
		a.URL = "https://" + r.Host + a.Path
	}
}
