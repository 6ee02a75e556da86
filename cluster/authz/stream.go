// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"context"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// guardedStream authorizes each request of a stream, and ends when the rules no longer allow it.
type guardedStream struct {
	grpc.ServerStream

	guard  *Guard
	caller *caller
	method string
	end    context.CancelCauseFunc
	begun  bool
}

// Stream runs a streaming call. It checks each request as [Guard.Admit] does, and redacts each
// response as [Guard.Answer] does.
func (g *Guard) Stream(stream grpc.ServerStream, method string, handle func(grpc.ServerStream) error) error {
	c := callerOf(stream.Context())
	if c == nil {
		return handle(stream)
	}
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)
	s := &guardedStream{ServerStream: wire.StreamWithContext(ctx, stream), guard: g, caller: c, method: method, end: end}
	defer g.removeStream(s)
	err := handle(s)
	if refusal := s.refusal(); refusal != nil {
		return refusal
	}
	if p := g.current.Load(); p.enforced && err != nil {
		_, err = p.answer(c, nil, err)
	}
	return err
}

// refusal returns the error with which the Guard ended the stream, or nil.
func (s *guardedStream) refusal() error {
	if ended, ok := context.Cause(s.Context()).(refused); ok { //nolint:errorlint // the cause is never wrapped
		return ended.error
	}
	return nil
}

// refused is the cancellation cause of a stream's context when the Guard has ended the stream.
type refused struct{ error }

// RecvMsg implements grpc.ServerStream.
func (s *guardedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if err := s.refusal(); err != nil {
		return err
	}
	p, err := s.guard.admit(s.Context(), s.caller, s.method, m)
	if err != nil {
		s.end(refused{err})
		return err
	}
	if !s.begun {
		s.begun = true
		s.guard.addStream(s)
		if newer := s.guard.current.Load(); newer != p && newer.enforced { // the rules changed before the stream was registered
			if err := newer.decide(s.caller, s.caller.row, s.caller.request, s.guard.cfg.Now()); err != nil {
				s.end(refused{err})
			}
		}
	}
	return nil
}

// SendMsg implements grpc.ServerStream.
func (s *guardedStream) SendMsg(m any) error {
	if err := s.refusal(); err != nil {
		return err
	}
	if p := s.guard.current.Load(); p.enforced {
		m = p.redact(s.caller, m)
	}
	return s.ServerStream.SendMsg(m)
}

func (g *Guard) addStream(s *guardedStream) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.streams[s] = struct{}{}
}

func (g *Guard) removeStream(s *guardedStream) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.streams, s)
}

// endForbiddenStreams ends the streams that the rules no longer allow. lags means that the node's
// rules may be stale. In that case it also ends all read streams.
func (g *Guard) endForbiddenStreams(lags bool) {
	now := g.cfg.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.current.Load() // load the rules while holding the lock, so that they are not older than the rules that admitted any stream
	if !p.enforced {
		return
	}
	for s := range g.streams {
		err := p.decide(s.caller, s.caller.row, s.caller.request, now)
		if err == nil && lags && s.caller.row.Role == auth.Read {
			err = staleRulesError(s.caller.row, nil)
		}
		if err != nil {
			s.end(refused{err})
		}
	}
}
