// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/config/strictjson"
)

// maxStreamParts limits the appends of one request.
const maxStreamParts = 64

// streamPart describes one of the independent appends in a request.
type streamPart struct {
	Agent string         `json:"agent" required:"true" exact:"true"`
	Size  int            `json:"size" required:"true" doc:"size in bytes of the append that follows this line"`
	Fence jsonview.Fence `json:"fence,omitzero" doc:"same as the Hawser-Fence header"`
}

type streamAppendsRequest struct {
	space
	Parts []byte `body:"bytes" doc:"1 to 64 parts; each part is one line of JSON (streamPart) followed by the body that POST /v1/streams would take"`
}

// streamResult is the outcome of one append. It has either an id or a problem.
type streamResult struct {
	Last    string   `json:"last,omitempty" doc:"the id of the stream's newest event"`
	Problem *problem `json:"problem,omitempty" doc:"the error with which POST /v1/streams would have responded"`
}

type streamAppendsAnswer struct {
	Results []streamResult `json:"results" doc:"in the order of the parts"`
	Pause   int64          `json:"pause_ms" doc:"the time to leave between this request and the next append of these writers"`
}

// partAppend is one append of a request, from its decoding to its outcome.
type partAppend struct {
	request *hawserv1.AppendStreamRequest
	answer  *streamAppendAnswer
	err     error
}

// appendStreams runs several appends concurrently, as a group that shares a log entry. Each append is
// a call of its own to the node, so access rules, limits and metrics apply to each one. A malformed
// JSON line fails the whole request before any append begins.
func (s *Server) appendStreams(ctx context.Context, in *streamAppendsRequest) (*streamAppendsAnswer, error) {
	appends, err := in.decode()
	if err != nil {
		return nil, err
	}
	var valid []*partAppend
	for i := range appends {
		if appends[i].err == nil {
			valid = append(valid, &appends[i])
		}
	}
	group := rand.Uint64()
	var appending sync.WaitGroup
	for _, a := range valid {
		a.request.Group, a.request.GroupSize = group, uint32(len(valid))
		appending.Go(func() {
			growStack()
			defer s.recoverPart(http.MethodPost, streamsPath+a.request.GetAgent().GetName(), &a.err)
			a.answer, a.err = s.sendAppend(ctx, a.request)
		})
	}
	appending.Wait()
	out := &streamAppendsAnswer{Results: make([]streamResult, len(appends))}
	for i, a := range appends {
		if a.err != nil {
			out.Results[i].Problem = new(describe(a.err))
		} else {
			out.Results[i].Last, out.Pause = a.answer.Last, max(out.Pause, a.answer.Pause)
		}
	}
	return out, nil
}

// decode splits the body into its appends. An append with an invalid name or body gets its own error.
func (in *streamAppendsRequest) decode() ([]partAppend, error) {
	var appends []partAppend
	for rest := in.Parts; len(rest) > 0 && len(appends) <= maxStreamParts; {
		var p streamPart
		body, after, err := nextPart(rest, &p, &p.Size)
		if err != nil {
			return nil, fmt.Errorf("part %d: %w", len(appends)+1, err)
		}
		request, err := p.toProto(in.Namespace, body)
		if err == nil {
			err = checkNewWriter(appends, request)
		}
		appends, rest = append(appends, partAppend{request: request, err: err}), after
	}
	if len(appends) == 0 || len(appends) > maxStreamParts {
		return nil, invalid("parts", "the body must have 1 to 64 parts")
	}
	return appends, nil
}

// checkNewWriter returns an error if an earlier append has the same stream and writer as r. The
// appends of a request run in any order, and the node would drop the lower sequence number as a retry.
func checkNewWriter(earlier []partAppend, r *hawserv1.AppendStreamRequest) error {
	for _, a := range earlier {
		if bytes.Equal(a.request.GetWriter(), r.GetWriter()) && a.request.GetAgent().GetName() == r.GetAgent().GetName() {
			return invalid("parts", "an earlier part has the same agent and writer; send a writer's appends one at a time")
		}
	}
	return nil
}

func (p *streamPart) toProto(namespace string, body []byte) (*hawserv1.AppendStreamRequest, error) {
	id, err := hawser.NewAgentID(namespace, p.Agent)
	if err != nil {
		return nil, err
	}
	var a streamAppend
	if _, err := strictjson.Decode(body, &a, strictjson.RefuseUnknown); err != nil {
		return nil, hawser.Errorf(hawser.CodeInvalid, "append to stream", id.String(), "invalid JSON in the part: %v", err)
	}
	return appendToProto(id, p.Fence, &a), nil
}
