// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/tap"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// slowStream sends and receives each message after a delay, unless it is canceled first.
type slowStream struct {
	grpc.ServerStream
	ctx   context.Context
	after time.Duration
}

func (s *slowStream) Context() context.Context { return s.ctx }

func (s *slowStream) move() error {
	select {
	case <-time.After(s.after):
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

func (s *slowStream) SendMsg(any) error { return s.move() }
func (s *slowStream) RecvMsg(any) error { return s.move() }

// tapped returns a stream whose context passed through Tap, as on a real server.
func tapped(t *testing.T, method string, after time.Duration) *slowStream {
	t.Helper()
	ctx, err := Tap(t.Context(), &tap.Info{FullMethodName: method})
	if err != nil {
		t.Fatal(err)
	}
	return &slowStream{ctx: ctx, after: after}
}

// A stream lasts as long as its other side keeps up a minimum rate. Otherwise it ends with a
// deadline error, in either direction, although the transport itself would wait forever.
func TestStream_EndsStalledStreams(t *testing.T) {
	part := &hawserv1.RestoreResponse{Part: make([]byte, 128<<10)}
	for _, tt := range []struct {
		name  string
		after time.Duration
		m     any
		lasts int // the number of messages after which the stream ends, or 0 if it never does
	}{
		{"fast", time.Millisecond, part, 0},
		{"just fast enough", 15 * time.Second, part, 0},
		{"slow", 20 * time.Second, part, 3},
		{"drips", time.Second, &hawserv1.RestoreResponse{Part: []byte("x")}, 30},
		{"stalls", time.Hour, part, 1},
	} {
		for _, receives := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				stream := tapped(t, hawserv1.State_Restore_FullMethodName, tt.after)
				s := newTimedStream(stream.ctx, stream)
				var err error
				n := 0
				for ; n < 1000 && err == nil; n++ {
					if receives {
						err = s.RecvMsg(tt.m)
					} else {
						err = s.SendMsg(tt.m)
					}
				}
				if (err != nil) != (tt.lasts > 0) || tt.lasts > 0 && (n < tt.lasts || n > tt.lasts+1 || !errors.Is(err, hawser.ErrDeadline)) {
					t.Errorf("%s, receives %v: ended after %d messages with %v", tt.name, receives, n, err)
				}
			})
		}
	}
}

// Claim: Tap leaves the context of a unary call unchanged. It makes only streams cancelable by the
// server.
func TestTap_LeavesOtherCallsAlone(t *testing.T) {
	if ctx, err := Tap(t.Context(), &tap.Info{FullMethodName: hawserv1.State_Save_FullMethodName}); ctx != t.Context() || err != nil {
		t.Fatal("a save has another context", err)
	}
}

// A panic in one stream becomes an internal error of that stream only. Other errors are sent as
// statuses with details, and forwarded streams are marked.
func TestStream_Intercepts(t *testing.T) {
	s, _ := start(t)
	var seen hawser.Code
	through := pathOf(s, &seen).Stream
	call := func(h grpc.StreamHandler) error {
		return through(nil, tapped(t, hawserv1.State_Restore_FullMethodName, 0), &grpc.StreamServerInfo{FullMethod: "/x/Y"}, h)
	}
	err := call(func(any, grpc.ServerStream) error { panic("defect") })
	if got := hawser.CodeOf(wire.FromStatus(err)); got != hawser.CodeInternal || seen != hawser.CodeInternal {
		t.Errorf("a panic: got %v, observed %v", err, seen)
	}
	err = call(func(any, grpc.ServerStream) error { return &hawser.Error{Code: hawser.CodeKeyframeNeeded} })
	if got := hawser.CodeOf(wire.FromStatus(err)); got != hawser.CodeKeyframeNeeded || seen != hawser.CodeKeyframeNeeded {
		t.Errorf("an error: got %v, observed %v", err, seen)
	}
	through = (&Interceptor{Service: s, Forwarded: true}).Stream
	err = call(func(_ any, stream grpc.ServerStream) error {
		if !isForwarded(stream.Context()) {
			return errors.New("not marked")
		}
		return nil
	})
	if err != nil {
		t.Errorf("forwarded: %v", err)
	}
}

// flooding is a server whose Restore sends messages until Send fails, and then reports that error.
type flooding struct {
	hawserv1.UnimplementedStateServer
	end   chan context.CancelCauseFunc
	ended chan error
}

func (f *flooding) Restore(_ *hawserv1.RestoreRequest, stream grpc.ServerStreamingServer[hawserv1.RestoreResponse]) error {
	f.end <- stream.Context().Value(cancelKey{}).(context.CancelCauseFunc)
	for {
		if err := stream.Send(&hawserv1.RestoreResponse{Part: make([]byte, 128<<10)}); err != nil {
			f.ended <- err
			return &hawser.Error{Code: hawser.CodeDeadline}
		}
	}
}

// On a real gRPC transport, Tap's context cancels a Send that is blocked on a caller that reads
// nothing, and the caller receives the cause.
func TestTap_EndsABlockedSend(t *testing.T) {
	f := &flooding{end: make(chan context.CancelCauseFunc, 1), ended: make(chan error, 1)}
	s, _ := start(t)
	through := pathOf(s, nil).Stream
	server := grpc.NewServer(grpc.InTapHandle(Tap), grpc.ChainStreamInterceptor(through))
	hawserv1.RegisterStateServer(server, f)
	conn := dialTo(t, server)
	stream, err := hawserv1.NewStateClient(conn).Restore(t.Context(), &hawserv1.RestoreRequest{})
	if err != nil {
		t.Fatal(err)
	}
	end := <-f.end
	select {
	case err := <-f.ended:
		t.Fatalf("ended by itself: %v", err)
	case <-time.After(50 * time.Millisecond): // meanwhile the server fills the flow control window
	}
	end(context.DeadlineExceeded)
	select {
	case <-f.ended:
	case <-time.After(30 * time.Second):
		t.Fatal("still blocked")
	}
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(wire.FromStatus(err), hawser.ErrDeadline) {
		t.Errorf("the caller got %v", err)
	}
}
