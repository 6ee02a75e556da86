// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// node is a fake node whose saves the test answers. It counts accepted streams and direct calls.
type node struct {
	hawserv1.UnimplementedStateServer
	hawserv1.UnimplementedTransactionsServer
	save           func(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error)
	streams, alone atomic.Int64
	// restored and err are the result of a restore. restores counts the calls.
	restored [][]byte
	err      error
	restores atomic.Int64
	// announced is the size that a restore passes to CheckResponseSize.
	announced int64
	// states are the transaction states that the node sends. begun counts the Transact calls.
	states []hawser.TxnState
	begun  atomic.Int64

	server    *grpc.Server
	exchanges *Server
	listener  *bufconn.Listener
}

func (n *node) Save(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
	return n.save(ctx, r)
}

// Begin implements Admission.
func (n *node) Begin(context.Context, string) error { return nil }

// End implements Admission.
func (n *node) End(context.Context, string) {}

// start starts n with at most one interceptor. If exchanges is false, n acts like an earlier
// release.
func (n *node) start(exchanges bool, interceptors ...grpc.UnaryServerInterceptor) *node {
	count := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		n.alone.Add(1)
		return handler(ctx, req)
	}
	n.listener = bufconn.Listen(64 << 10)
	n.server = grpc.NewServer(grpc.ChainUnaryInterceptor(append([]grpc.UnaryServerInterceptor{count}, interceptors...)...), grpc.StreamInterceptor(
		func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			n.streams.Add(1)
			return handler(srv, stream)
		}))
	n.exchanges = NewServer(n, append(interceptors, func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		return handler(ctx, req)
	})[0])
	hawserv1.RegisterStateServer(n.server, n)
	hawserv1.RegisterStateServer(n.exchanges, n)
	hawserv1.RegisterTransactionsServer(n.server, n)
	hawserv1.RegisterTransactionsServer(n.exchanges, n)
	if exchanges {
		hawserv1.RegisterCallsServer(n.server, n.exchanges)
	}
	go func() { _ = n.server.Serve(n.listener) }() // Serve returns when the server stops
	return n
}

func (n *node) stop() {
	n.server.Stop()
	n.exchanges.Close()
}

// dial returns a client with a ready connection to n.
func (n *node) dial(t *testing.T, line *Client, options ...grpc.DialOption) (client hawserv1.StateClient, closeConn func()) {
	t.Helper()
	client, _, closeConn = n.dialConn(t, line, options...)
	return client, closeConn
}

func (n *node) dialConn(t *testing.T, line *Client, options ...grpc.DialOption) (client hawserv1.StateClient, conn *grpc.ClientConn, closeConn func()) {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///node", append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return n.listener.DialContext(ctx) }),
		grpc.WithChainUnaryInterceptor(line.Unary))...)
	if err != nil {
		t.Fatal(err)
	}
	client = hawserv1.NewStateClient(conn)
	if _, err := client.Namespaces(t.Context(), &hawserv1.NamespacesRequest{}); status.Code(err) != codes.Unimplemented {
		t.Fatal(err)
	}
	for s := conn.GetState(); s != connectivity.Ready; s = conn.GetState() { // the connection becomes ready shortly after it is established
		conn.WaitForStateChange(t.Context(), s)
	}
	n.alone.Store(0)
	return client, conn, func() {
		_ = conn.Close()
		line.Wait()
	}
}

func request(agent string) *hawserv1.SaveRequest {
	return &hawserv1.SaveRequest{Agent: &hawserv1.Agent{Name: agent}}
}

func echo(_ context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
	return &hawserv1.SaveResponse{Version: &hawserv1.Version{Agent: r.GetAgent()}}, nil
}

// A multiplexed call has the same result as a direct call and passes each side's interceptors once.
// Its handler sees the same metadata, method and peer.
func TestLine_SameAsDirect(t *testing.T) {
	conflict := wire.ToStatus(&hawser.ConflictError{Agent: hawser.AgentID{Namespace: "n", Name: "a"}, Head: hawser.Version{Number: 7}}, wire.Leader{})
	for name, err := range map[string]error{
		"success": nil, "refusal": conflict, "status": status.Error(codes.ResourceExhausted, "full"),
		"end of a context": context.DeadlineExceeded, "other": errors.New("odd"),
	} {
		t.Run(name, func(t *testing.T) {
			results := map[bool]string{}
			for _, exchanges := range []bool{false, true} {
				var before, after atomic.Int64
				n := (&node{save: func(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
					method, _ := grpc.Method(ctx)
					meant, _ := metadata.FromIncomingContext(ctx)
					if from, ok := peer.FromContext(ctx); !ok || method != hawserv1.State_Save_FullMethodName || meant["for"][0] != "us" {
						t.Errorf("from %v, method %q, metadata %v", from, method, meant)
					}
					if err != nil {
						return nil, err
					}
					return echo(ctx, r)
				}}).start(exchanges, func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
					if info.FullMethod == hawserv1.State_Save_FullMethodName {
						after.Add(1)
					}
					return handler(ctx, req)
				})
				var line Client
				client, closeConn := n.dial(t, &line, grpc.WithUnaryInterceptor(func(
					ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
				) error {
					before.Add(1)
					return invoke(ctx, method, req, reply, conn, opts...)
				}))
				before.Store(0)
				var from peer.Peer
				resp, err := client.Save(metadata.AppendToOutgoingContext(t.Context(), "for", "us"), request("a"), grpc.Peer(&from))
				results[exchanges] = resp.String() + "; " + wireText(err)
				if from.Addr == nil || before.Load() != 1 || after.Load() != 1 {
					t.Errorf("from %v, %d and %d interceptions", from.Addr, before.Load(), after.Load())
				}
				if inStream := n.alone.Load() == 0; inStream != exchanges {
					t.Errorf("in a stream: %v, want %v", inStream, exchanges)
				}
				closeConn()
				n.stop()
			}
			if results[true] != results[false] {
				t.Errorf("in a stream: %s\nalone: %s", results[true], results[false])
			}
		})
	}
}

// wireText formats all fields of an error received over the network.
func wireText(err error) string {
	if err == nil {
		return "no error"
	}
	return err.Error() + "; " + wire.FromStatus(err).Error()
}

// A slow call does not block other calls. Canceling it cancels the handler's context.
func TestLine_SlowCall(t *testing.T) {
	begun, left := make(chan struct{}), make(chan struct{})
	n := (&node{save: func(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
		if r.GetAgent().GetName() == "slow" {
			close(begun)
			<-ctx.Done()
			close(left)
		}
		return echo(ctx, r)
	}}).start(true)
	defer n.stop()
	var line Client
	client, closeConn := n.dial(t, &line)
	defer closeConn()
	ctx, leave := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := client.Save(ctx, request("slow"))
		ended <- err
	}()
	<-begun
	var others sync.WaitGroup
	for range 50 {
		others.Go(func() {
			if _, err := client.Save(t.Context(), request("quick")); err != nil {
				t.Error(err)
			}
		})
	}
	others.Wait()
	leave()
	if err := <-ended; status.Code(err) != codes.Canceled {
		t.Errorf("the slow call ended with %v", err)
	}
	<-left
	if n.streams.Load() != 1 || n.alone.Load() != 0 {
		t.Errorf("%d streams, %d calls alone", n.streams.Load(), n.alone.Load())
	}
}

// Claim: the handler of a multiplexed call sees the caller's deadline.
func TestLine_Deadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var left time.Duration
		n := (&node{save: func(ctx context.Context, _ *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
			deadline, _ := ctx.Deadline()
			left = time.Until(deadline)
			<-ctx.Done()
			return nil, ctx.Err()
		}}).start(true)
		defer n.stop()
		var line Client
		client, closeConn := n.dial(t, &line)
		defer closeConn()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err := client.Save(ctx, request("a"))
		synctest.Wait()
		if status.Code(err) != codes.DeadlineExceeded || left != 3*time.Second {
			t.Errorf("%v; the node had %v", err, left)
		}
	})
}

// Calls to a node that multiplexes nothing are made directly, without trying a stream each time.
func TestLine_NodeWithoutExchanges(t *testing.T) {
	n := (&node{save: echo}).start(false)
	defer n.stop()
	var line Client
	client, closeConn := n.dial(t, &line)
	defer closeConn()
	for range 5 {
		if _, err := client.Save(t.Context(), request("a")); err != nil {
			t.Fatal(err)
		}
	}
	if line.refused.IsZero() || n.alone.Load() != 5 {
		t.Errorf("%d calls alone, refused %v", n.alone.Load(), line.refused)
	}
}

// Methods that the node does not multiplex fall back to direct calls.
func TestLine_MethodNotMultiplexed(t *testing.T) {
	n := (&node{save: echo}).start(true)
	defer n.stop()
	var line Client
	client, closeConn := n.dial(t, &line)
	defer closeConn()
	_, err := client.Show(t.Context(), &hawserv1.ShowRequest{})
	if status.Code(err) != codes.Unimplemented || n.streams.Load() != 1 || n.alone.Load() != 1 {
		t.Errorf("%v, %d streams, %d calls alone", err, n.streams.Load(), n.alone.Load())
	}
}

// A call in flight when the connection breaks may have been executed. The caller gets the
// transport's error and can see that the call was sent.
func TestLine_BrokenConnection(t *testing.T) {
	begun := make(chan struct{})
	n := (&node{save: func(ctx context.Context, _ *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
		close(begun)
		<-ctx.Done()
		return nil, ctx.Err()
	}}).start(true)
	var line Client
	client, closeConn := n.dial(t, &line)
	defer closeConn()
	go func() {
		<-begun
		n.stop()
	}()
	var from peer.Peer
	if _, err := client.Save(t.Context(), request("a"), grpc.Peer(&from)); status.Code(err) != codes.Unavailable || wire.Detailed(err) || from.Addr == nil {
		t.Errorf("got %v from %v", err, from.Addr)
	}
}

// A draining node answers the calls in progress, and idle clients do not block its shutdown.
func TestServer_Drain(t *testing.T) {
	begun, end := make(chan struct{}), make(chan struct{})
	n := (&node{save: func(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
		close(begun)
		<-end
		return echo(ctx, r)
	}}).start(true)
	var line Client
	client, closeConn := n.dial(t, &line)
	defer closeConn()
	ended := make(chan error, 1)
	go func() {
		_, err := client.Save(t.Context(), request("a"))
		ended <- err
	}()
	<-begun
	n.exchanges.Drain()
	stopped := make(chan struct{})
	go func() {
		n.server.GracefulStop()
		close(stopped)
	}()
	close(end)
	if err := <-ended; err != nil {
		t.Errorf("the call under way: %v", err)
	}
	<-stopped
	n.exchanges.Close()
}

// A stream without calls ends after a while, and the next call opens another.
func TestLine_Idle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := (&node{save: echo}).start(true)
		defer n.stop()
		var line Client
		client, closeConn := n.dial(t, &line)
		defer closeConn()
		save := func() {
			if _, err := client.Save(t.Context(), request("a")); err != nil {
				t.Fatal(err)
			}
		}
		isOpen := func() bool {
			line.mu.Lock()
			defer line.mu.Unlock()
			return line.open != nil
		}
		save()
		time.Sleep(idleTime / 2)
		save()
		time.Sleep(idleTime)
		if !isOpen() {
			t.Error("closed in use")
		}
		time.Sleep(2 * idleTime)
		synctest.Wait()
		if isOpen() {
			t.Error("still open")
		}
		save()
		if n.streams.Load() != 2 || n.alone.Load() != 0 {
			t.Errorf("%d streams, %d calls alone", n.streams.Load(), n.alone.Load())
		}
	})
}

// Large calls and calls with unsupported options are made directly. Calls with different metadata
// use a different stream.
func TestLine_DirectCalls(t *testing.T) {
	n := (&node{save: echo}).start(true)
	defer n.stop()
	var line Client
	client, closeConn := n.dial(t, &line)
	defer closeConn()
	for i, tt := range []struct {
		agent          string
		metadata       string
		options        []grpc.CallOption
		alone, streams int64
	}{
		{agent: "a", metadata: "one", streams: 1},
		{agent: strings.Repeat("a", maxRequest), metadata: "one", alone: 1, streams: 1},
		{agent: "a", metadata: "one", options: []grpc.CallOption{grpc.Header(&metadata.MD{})}, alone: 2, streams: 1},
		{agent: "a", metadata: "two", alone: 2, streams: 2},
	} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "for", tt.metadata)
		if _, err := client.Save(ctx, request(tt.agent), tt.options...); err != nil {
			t.Fatal(err)
		}
		if n.alone.Load() != tt.alone || n.streams.Load() != tt.streams {
			t.Errorf("call %d: %d alone, %d streams; want %d and %d", i, n.alone.Load(), n.streams.Load(), tt.alone, tt.streams)
		}
	}
}

// Queued calls are batched up to the message size. Calls canceled before that are not sent.
func TestStream_Next(t *testing.T) {
	var line Client
	line.mu.Lock()
	s := newStream(&line, nil, 0)
	calls := make([]*pendingCall, 10)
	for i := range calls {
		calls[i] = &pendingCall{message: &hawserv1.ExchangeCall{Request: make([]byte, maxMessage/4)}}
		s.enqueueLocked(calls[i])
	}
	line.mu.Unlock()
	if !s.abandon(calls[1]) || s.abandon(calls[1]) {
		t.Error("a call is left once")
	}
	var sizes []int
	for m, _ := s.next(); m != nil; m, _ = s.next() {
		sizes = append(sizes, len(m.GetCalls()))
	}
	if len(sizes) != 3 || sizes[0] != 4 || sizes[1] != 4 || sizes[2] != 1 {
		t.Errorf("messages of %v calls", sizes)
	}
	s.abandon(calls[0])
	if m, _ := s.next(); len(m.GetCanceled()) != 1 || m.GetCanceled()[0] != 1 {
		t.Errorf("the node is not told who has left: %v", m)
	}
}

// A node rejects invalid calls and keeps the stream open.
func TestServer_BadCalls(t *testing.T) {
	n := (&node{save: echo}).start(true)
	defer n.stop()
	var line Client
	_, closeConn := n.dial(t, &line)
	defer closeConn()
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return n.listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	stream, err := hawserv1.NewCallsClient(conn).Exchange(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	bad := map[uint64]codes.Code{1: codes.Unimplemented, 2: codes.Unimplemented, 3: codes.Internal, 4: codes.ResourceExhausted, 5: codes.OK}
	if err := stream.Send(&hawserv1.ExchangeRequest{Canceled: []uint64{77}, Calls: []*hawserv1.ExchangeCall{
		{Number: 1, Method: "/hawser.v1.State/Agents"},
		{Number: 2},
		{Number: 3, Method: hawserv1.State_Save_FullMethodName, Request: []byte("?")},
		{Number: 4, Method: hawserv1.State_Save_FullMethodName, Request: make([]byte, maxRequest+1)},
		{Number: 5, Method: hawserv1.State_Save_FullMethodName, Timeout: 1 << 63},
	}}); err != nil {
		t.Fatal(err)
	}
	for len(bad) > 0 {
		m, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range m.GetAnswers() {
			if want := bad[a.GetNumber()]; codes.Code(a.GetStatus()) != want {
				t.Errorf("call %d: %v %q, want %v", a.GetNumber(), codes.Code(a.GetStatus()), a.GetMessage(), want)
			}
			delete(bad, a.GetNumber())
		}
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if m, err := stream.Recv(); err == nil {
		t.Errorf("another message: %v", m)
	}
}

// Alternating calls with and without an instance header share a stream.
func TestLine_Instance(t *testing.T) {
	n := (&node{save: echo}).start(true)
	defer n.stop()
	var line Client
	client, closeConn := n.dial(t, &line)
	defer closeConn()
	for range 5 {
		for _, ctx := range []context.Context{t.Context(), wire.WithInstance(t.Context(), "worker-1")} {
			if _, err := client.Save(ctx, request("a")); err != nil {
				t.Fatal(err)
			}
		}
	}
	if streams := n.streams.Load(); streams != 2 || n.alone.Load() != 0 { // expect two streams, because the first call opened one without an instance header
		t.Errorf("%d streams, %d calls alone", streams, n.alone.Load())
	}
}
