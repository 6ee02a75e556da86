// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// session is the node's end of one stream.
type session struct {
	server *Server
	stream grpc.BidiStreamingServer[hawserv1.ExchangeRequest, hawserv1.ExchangeResponse]
	// places holds a token for each call that was received and whose answer was not sent: a
	// client that takes no answers is not read from.
	places chan struct{}
	// calls are those under way. answered is closed when there will be no more answers.
	calls    sync.WaitGroup
	answered chan struct{}
	// wake has room for one signal; a full channel means that the sender will look.
	wake chan struct{}

	mu sync.Mutex // guards all below
	// unsent are the answers that wait to be sent.
	unsent []answers
	// cancel ends calls under way, by number.
	cancel map[uint64]context.CancelFunc
}

// answers is an encoded hawserv1.ExchangeResponse with so many answers.
type answers struct {
	encoded []byte
	count   int
}

func newSession(s *Server, stream grpc.BidiStreamingServer[hawserv1.ExchangeRequest, hawserv1.ExchangeResponse]) *session {
	return &session{
		server: s, stream: stream, places: make(chan struct{}, maxCalls),
		answered: make(chan struct{}), wake: make(chan struct{}, 1), cancel: map[uint64]context.CancelFunc{},
	}
}

// task is a call under way.
type task struct {
	session *session
	method  *method
	ctx     context.Context //nolint:containedctx // that of the call
	cancel  context.CancelFunc
	number  uint64
	request []byte
}

// receive takes calls until the client ends the stream, or it breaks.
func (x *session) receive() error {
	for {
		var m raw
		err := x.stream.RecvMsg(&m)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err //nolint:wrapcheck // nobody is there to read it
		}
		calls, canceled, err := readCalls(m.encoded)
		if err != nil {
			return err
		}
		x.mu.Lock()
		for _, number := range canceled { // of earlier messages: the calls of this one may need their places
			if cancel := x.cancel[number]; cancel != nil {
				cancel()
			}
		}
		x.mu.Unlock()
		for c := range calls {
			select {
			case x.places <- struct{}{}:
			case <-x.stream.Context().Done():
				return x.stream.Context().Err() //nolint:wrapcheck // nobody is there to read it
			}
			if refusal := x.take(c); refusal != nil {
				x.answer(appendRefusal(nil, c.number, refusal))
			}
		}
	}
}

// take starts a call, or returns why not.
func (x *session) take(c envelope) *status.Status {
	m := x.server.methods[string(c.method)]
	switch {
	case m == nil:
		return errMethod
	case len(c.request) > maxRequest:
		return status.Newf(codes.ResourceExhausted, "a request of %d bytes, the limit is %d: call it alone", len(c.request), maxRequest)
	case m.name == hawserv1.State_Restore_FullMethodName && x.server.held.Load() > maxHeld:
		return errLong
	}
	if err := x.server.admission.Begin(x.stream.Context(), m.name); err != nil {
		return statusOf(err)
	}
	t := task{session: x, method: m, number: c.number, request: c.request, ctx: grpc.NewContextWithServerTransportStream(x.stream.Context(), m)}
	if len(c.trace) > 0 {
		headers, _ := metadata.FromIncomingContext(t.ctx) // a copy
		headers.Set(traceParent, string(c.trace))
		t.ctx = metadata.NewIncomingContext(t.ctx, headers)
	}
	if c.timeout > 0 {
		t.ctx, t.cancel = context.WithTimeout(t.ctx, time.Duration(min(c.timeout, maxTimeout))*time.Microsecond) //nolint:gosec // it is bounded
	} else {
		t.ctx, t.cancel = context.WithCancel(t.ctx)
	}
	x.mu.Lock()
	x.cancel[c.number] = t.cancel
	x.mu.Unlock()
	x.calls.Add(1)
	x.server.start(t)
	return nil
}

// maxTimeout is a day, in microseconds.
const maxTimeout = 24 * 60 * 60 * 1e6

// decode decodes the request, and lets go of the message that brought it.
func (t *task) decode(into any) error {
	err := proto.Unmarshal(t.request, into.(proto.Message)) // all are
	t.request = nil
	if err != nil {
		return status.Errorf(codes.Internal, "a request that makes no sense: %v", err)
	}
	return nil
}

// run executes a call and hands over its answer, for which it uses and returns b.
func (t *task) run(b []byte, decode func(any) error) []byte {
	x := t.session
	defer x.calls.Done()
	resp, err := t.method.handle(t.method.service, t.ctx, decode, x.server.intercept)
	x.server.admission.End(x.stream.Context(), t.method.name)
	x.mu.Lock()
	delete(x.cancel, t.number)
	x.mu.Unlock()
	t.cancel()
	if err == nil {
		m, _ := resp.(proto.Message) // all are
		if b, err = appendAnswer(b, t.number, m); err != nil {
			err = status.Errorf(codes.Internal, "an answer that cannot be sent: %v", err)
		}
	}
	if err != nil {
		b = appendRefusal(b[:0], t.number, statusOf(err))
	}
	x.answer(b)
	return b
}

// answer copies an answer to the next message, and wakes the sender.
func (x *session) answer(encoded []byte) {
	x.server.held.Add(int64(len(encoded)))
	x.mu.Lock()
	if n := len(x.unsent); n == 0 || len(x.unsent[n-1].encoded) >= maxMessage {
		x.unsent = append(x.unsent, answers{})
	}
	last := &x.unsent[len(x.unsent)-1]
	last.encoded, last.count = append(last.encoded, encoded...), last.count+1
	x.mu.Unlock()
	select {
	case x.wake <- struct{}{}:
	default:
	}
}

// send sends answers until there are no more. After an error the stream has ended, and it only
// gives the places free.
func (x *session) send() {
	err := x.stream.Send(&hawserv1.ExchangeResponse{})
	closed := x.server.closed
	for isLast := false; !isLast; {
		select {
		case <-x.wake:
			runtime.Gosched() // the other callers of the same log entry come along
		case <-closed:
			closed = nil
			if err == nil {
				err = x.stream.Send(&hawserv1.ExchangeResponse{Closing: true})
			}
		case <-x.answered:
			isLast = true
		}
		x.mu.Lock()
		unsent := x.unsent
		x.unsent = nil
		x.mu.Unlock()
		for _, a := range unsent {
			if err == nil {
				err = x.stream.SendMsg(&raw{a.encoded})
			}
			x.server.held.Add(-int64(len(a.encoded)))
			for range a.count {
				<-x.places
			}
		}
	}
}

// IsCarried reports whether the call of a handler came in a stream with others.
func IsCarried(ctx context.Context) bool {
	_, ok := grpc.ServerTransportStreamFromContext(ctx).(*method)
	return ok
}

// Method implements grpc.ServerTransportStream.
func (m *method) Method() string { return m.name }

// SetHeader implements grpc.ServerTransportStream. A call that is carried has no headers of its own.
func (*method) SetHeader(metadata.MD) error { return nil }

// SendHeader implements grpc.ServerTransportStream.
func (*method) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements grpc.ServerTransportStream.
func (*method) SetTrailer(metadata.MD) error { return nil }
