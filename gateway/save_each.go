// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/flowcontrol/connlimit"
)

// eachPart describes one of the independent saves in a request.
type eachPart struct {
	Agent   string            `json:"agent" required:"true" exact:"true"`
	Size    int               `json:"size" required:"true" doc:"size in bytes of the state or delta that follows this line"`
	Headers map[string]string `json:"headers,omitempty" doc:"the headers that PUT /v1/state would take for this save"`
	Append  string            `json:"append,omitempty" doc:"the query string of POST /v1/append, without the namespace. If it is set, the part is a request to that route"`
}

type saveEachRequest struct {
	space
	Attempt uint64 `header:"Hawser-Attempt" doc:"attempt number; 2 or higher for a retry. It applies to all parts"`
	Parts   []byte `body:"bytes" doc:"1 to 64 parts; each part is one line of JSON (eachPart) followed by the state or delta"`
}

// eachResult is the outcome of one save. It has either a version or a problem.
type eachResult struct {
	Version *version `json:"version,omitempty"`
	Seen    seen     `json:"seen,omitzero" doc:"the Hawser-Seen value for the next write"`
	Problem *problem `json:"problem,omitempty" doc:"the error with which PUT /v1/state would have responded"`
}

type saveEachAnswer struct {
	Results []eachResult `json:"results" doc:"in the order of the parts"`
}

var (
	saveParameters   = parametersOf(reflect.TypeFor[saveRequest]())
	appendParameters = parametersOf(reflect.TypeFor[appendRequest]())
)

// saveEach runs several saves concurrently, so that they can share log entries. Each save succeeds or
// fails on its own. A malformed part fails the whole request before any save begins.
func (s *Server) saveEach(ctx context.Context, in *saveEachRequest) (*saveEachAnswer, error) {
	var parts []eachPart
	var states [][]byte
	for rest := in.Parts; len(rest) > 0 && len(parts) <= hawser.MaxSaves; {
		var p eachPart
		state, after, err := nextPart(rest, &p, &p.Size)
		if err != nil {
			return nil, fmt.Errorf("part %d: %w", len(parts)+1, err)
		}
		parts, states, rest = append(parts, p), append(states, state), after
	}
	if len(parts) == 0 || len(parts) > hawser.MaxSaves {
		return nil, invalid("parts", "the body must have 1 to 64 parts")
	}
	out := &saveEachAnswer{Results: make([]eachResult, len(parts))}
	var saving sync.WaitGroup
	for i := range parts {
		saving.Go(func() {
			growStack()
			if saved, err := s.savePart(ctx, in, &parts[i], states[i]); err != nil {
				out.Results[i].Problem = new(describe(err))
			} else {
				out.Results[i] = eachResult{Version: &saved.version, Seen: saved.Seen}
			}
		})
	}
	saving.Wait()
	return out, nil
}

// growStack grows the stack of a new goroutine to the size that a save needs. Otherwise the runtime
// would copy the stack several times during the save, when the stack has many more frames.
//
//go:noinline
func growStack() {
	var frame [16 << 10]byte
	runtime.KeepAlive(&frame)
}

// recoverPart turns a panic in the goroutine of one part into the part's error. Server.recover covers
// only the request's own goroutine.
func (s *Server) recoverPart(method, path string, err *error) {
	if v := recover(); v != nil {
		s.cfg.Logger.Error("request panicked", "method", method, "path", path, "panic", v, "stack", string(debug.Stack()))
		*err = &hawser.Error{Code: hawser.CodeInternal, Op: method, Key: path, Msg: "this is a bug; see the node's log for details"}
	}
}

// savePart handles one part as the route PUT /v1/state or POST /v1/append handles a request.
func (s *Server) savePart(ctx context.Context, all *saveEachRequest, p *eachPart, state []byte) (saved *madeAnswer, err error) {
	r := &http.Request{Method: http.MethodPut, URL: &url.URL{Path: "/v1/state/" + p.Agent}, Header: make(http.Header, len(p.Headers)+1)}
	defer s.recoverPart(r.Method, r.URL.Path, &err)
	r.SetPathValue("name", p.Agent)
	for name, value := range p.Headers {
		r.Header.Add(name, value)
	}
	if all.Attempt > 1 {
		r.Header.Set("Hawser-Attempt", strconv.FormatUint(all.Attempt, 10))
	}
	if p.Append != "" {
		return s.appendPart(ctx, r, all.Namespace, p.Append, state)
	}
	in := new(saveRequest)
	if err := saveParameters.setAll(r, nil, reflect.ValueOf(in).Elem()); err != nil {
		return nil, err
	}
	in.Namespace, in.State = all.Namespace, state
	if err := in.open(s, saveParameters.instance(r)); err != nil {
		return nil, err
	}
	held, err := s.states.begin(connlimit.CallerOf(ctx).Identity)
	defer held.end()
	if err != nil {
		return nil, err
	}
	in.carry(held)
	return s.save(flowcontrol.WithMemoryBudget(ctx, held), in)
}

// appendPart handles one save of a multi-save request, if that save appends to an earlier version.
// r contains the agent and the headers of that save.
func (s *Server) appendPart(ctx context.Context, r *http.Request, namespace, rawQuery string, tail []byte) (*madeAnswer, error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return nil, invalid("append", "is not a query string")
	}
	in := new(appendRequest)
	if err := appendParameters.setAll(r, query, reflect.ValueOf(in).Elem()); err != nil {
		return nil, err
	}
	in.Namespace, in.Tail = namespace, tail
	if err := in.open(s, appendParameters.instance(r)); err != nil {
		return nil, err
	}
	return s.appendState(ctx, in)
}
