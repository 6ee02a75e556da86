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

// session is the node side of one stream.
type session struct {
	server *Server
	stream grpc.BidiStreamingServer[hawserv1.ExchangeRequest, hawserv1.ExchangeResponse]
	// slots is a semaphore with one element for each received call whose response has not been
	// sent. When it is full, the session stops reading, so a client that does not read its
	// responses cannot send more calls.
	slots chan struct{}
	// calls tracks the running calls. answered is closed after the last response is queued.
	calls    sync.WaitGroup
	answered chan struct{}
	// wake has capacity 1 and signals the sender.
	wake chan struct{}

	mu sync.Mutex // guards the fields below
	// unsent holds the queued responses.
	unsent []responseBatch
	// cancel holds the cancel functions of running calls, by call number.
	cancel map[uint64]context.CancelFunc
}

// responseBatch is an encoded hawserv1.ExchangeResponse that contains count responses.
type responseBatch struct {
	encoded []byte
	count   int
}

func newSession(s *Server, stream grpc.BidiStreamingServer[hawserv1.ExchangeRequest, hawserv1.ExchangeResponse]) *session {
	return &session{
		server: s, stream: stream, slots: make(chan struct{}, maxCalls),
		answered: make(chan struct{}), wake: make(chan struct{}, 1), cancel: map[uint64]context.CancelFunc{},
	}
}

// task is a call in progress.
type task struct {
	session *session
	method  *method
	ctx     context.Context //nolint:containedctx // the call's context
	cancel  context.CancelFunc
	number  uint64
	request []byte
}

// receive dispatches calls until the client closes the stream or the stream fails.
func (x *session) receive() error {
	for {
		var m raw
		err := x.stream.RecvMsg(&m)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err //nolint:wrapcheck // the client is gone
		}
		calls, canceled, err := readCalls(m.encoded)
		if err != nil {
			return err
		}
		x.mu.Lock()
		for _, number := range canceled { // cancel first, because the new calls may need the capacity of the canceled calls
			if cancel := x.cancel[number]; cancel != nil {
				cancel()
			}
		}
		x.mu.Unlock()
		for c := range calls {
			select {
			case x.slots <- struct{}{}:
			case <-x.stream.Context().Done():
				return x.stream.Context().Err() //nolint:wrapcheck // the client is gone
			}
			if refusal := x.dispatch(c); refusal != nil {
				x.answer(appendError(nil, c.number, refusal))
			}
		}
	}
}

// dispatch starts a call, or returns the status that rejects it.
func (x *session) dispatch(c envelope) *status.Status {
	m := x.server.methods[string(c.method)]
	switch {
	case m == nil || !multiplexed[m.name]:
		return errMethod
	case len(c.request) > maxRequest:
		return status.Newf(codes.ResourceExhausted, "the request has %d bytes, the limit is %d; call the method directly", len(c.request), maxRequest)
	case m.name == hawserv1.State_Restore_FullMethodName && x.server.held.Load() > maxHeld:
		return errTooLarge
	}
	if err := x.server.admission.Begin(x.stream.Context(), m.name); err != nil {
		return statusOf(err)
	}
	t := task{session: x, method: m, number: c.number, request: c.request, ctx: grpc.NewContextWithServerTransportStream(x.stream.Context(), m)}
	if len(c.trace) > 0 {
		headers, _ := metadata.FromIncomingContext(t.ctx) // FromIncomingContext returns a copy, which may be modified
		headers.Set(traceParent, string(c.trace))
		t.ctx = metadata.NewIncomingContext(t.ctx, headers)
	}
	if c.timeout > 0 {
		t.ctx, t.cancel = context.WithTimeout(t.ctx, time.Duration(min(c.timeout, maxTimeout))*time.Microsecond) //nolint:gosec // the value is at most maxTimeout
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

// maxTimeout is the maximum timeout of a multiplexed call: one day, in microseconds.
const maxTimeout = 24 * 60 * 60 * 1e6

// decode decodes the request and releases the message that contained it.
func (t *task) decode(into any) error {
	err := proto.Unmarshal(t.request, into.(proto.Message)) // every request is a proto.Message
	t.request = nil
	if err != nil {
		return status.Errorf(codes.Internal, "malformed request: %v", err)
	}
	return nil
}

// run executes the call and queues its response. It encodes into b and returns b for reuse.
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
		m, _ := resp.(proto.Message) // every response is a proto.Message
		if b, err = appendAnswer(b, t.number, m); err != nil {
			err = status.Errorf(codes.Internal, "cannot encode the response: %v", err)
		}
	}
	if err != nil {
		b = appendError(b[:0], t.number, statusOf(err))
	}
	x.answer(b)
	return b
}

// answer copies a response into the next outgoing message and wakes the sender.
func (x *session) answer(encoded []byte) {
	x.server.held.Add(int64(len(encoded)))
	x.mu.Lock()
	if n := len(x.unsent); n == 0 || len(x.unsent[n-1].encoded) >= maxMessage {
		x.unsent = append(x.unsent, responseBatch{})
	}
	last := &x.unsent[len(x.unsent)-1]
	last.encoded, last.count = append(last.encoded, encoded...), last.count+1
	x.mu.Unlock()
	select {
	case x.wake <- struct{}{}:
	default:
	}
}

// send sends responses until x.answered is closed. After a send error, it discards the responses
// but still releases their capacity in x.slots.
func (x *session) send() {
	err := x.stream.Send(&hawserv1.ExchangeResponse{})
	closed := x.server.closed
	for isLast := false; !isLast; {
		select {
		case <-x.wake:
			runtime.Gosched() // yield, so that responses to other calls in the same Raft log entry can go into the same message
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
				<-x.slots
			}
		}
	}
}

// IsMultiplexed reports whether ctx belongs to a multiplexed or local call.
func IsMultiplexed(ctx context.Context) bool {
	_, ok := grpc.ServerTransportStreamFromContext(ctx).(*method)
	return ok
}

// Method implements grpc.ServerTransportStream.
func (m *method) Method() string { return m.name }

// SetHeader implements grpc.ServerTransportStream. Multiplexed calls have no response headers.
func (*method) SetHeader(metadata.MD) error { return nil }

// SendHeader implements grpc.ServerTransportStream.
func (*method) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements grpc.ServerTransportStream.
func (*method) SetTrailer(metadata.MD) error { return nil }
