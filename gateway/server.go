// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path"
	"runtime/debug"
	"sync"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	clienttracing "github.com/hawserdb/hawser/client/tracing"
	"github.com/hawserdb/hawser/gateway/console"
	"github.com/hawserdb/hawser/internal/app/activity"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/feed"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Config configures a [Server] and selects its node. Endpoint is required.
type Config struct {
	// Endpoint is the node's address for clients.
	Endpoint string
	// Dial connects to the node. By default the server uses a plaintext network connection.
	Dial func(ctx context.Context) (net.Conn, error)
	// Local is the result of LocalCalls for the node that Dial connects to. It is optional, and makes
	// requests cheaper.
	Local grpc.CallOption
	// OpenStream opens the node's readers of output streams. If it is nil, the server rejects such
	// reads.
	OpenStream feed.Open
	// Hosts lists the node's host names, in addition to IP addresses and localhost. A request for
	// any other host is rejected, because a web page could have sent it through DNS rebinding.
	Hosts []string
	// Certificate returns the node's current TLS certificate, or nil. The names in the certificate
	// are accepted like Hosts. The field is optional.
	Certificate func() *x509.Certificate
	// Memory is the number of bytes that the node may use, or 0 if that is unknown. States in flight
	// get a quarter of it, and the cache for range requests an eighth.
	Memory int64
	// LargeStates is the result of LargeStates for the node. The server rejects a request whose states do
	// not fit into it. If it is nil, a single request may use any amount of memory.
	LargeStates *flowcontrol.Memory
	// Origins lists the origins of the web pages that may call the API, in the form that
	// [ParseOrigins] returns. By default, only the node's own pages may call the API.
	Origins []string
	// Identify authenticates the caller before any handler runs, and returns the request's context.
	// It rejects the request by returning hawser.ErrUnauthenticated or hawser.ErrPermissionDenied.
	// If it is nil, this server admits every caller.
	Identify func(r *http.Request) (context.Context, error)
	// Cluster returns the ID of the node's cluster, the ID of the cluster that it has replaced, and
	// its generation. If it is nil, this server ignores the header Cluster-Id.
	Cluster func() (id, continues [16]byte, generation hawser.Generation)
	// Leadership returns the node's term, or 0 if it knows no leader, and whether it is the leader.
	// If it is nil, responses lack the header Raft-Role.
	Leadership func() (term uint64, isLeader bool)
	// TestClock reads the node's test clock, for the response header Test-Clock. It is nil if the
	// node has no test clock.
	TestClock func() time.Time
	// Advice maps the name of a node condition to advice for operators. It is optional.
	Advice map[string]Advice
	// Traces, if not nil, receives the spans of requests that have a traceparent header.
	Traces trace.TracerProvider
	// Logger, if not nil, receives internal errors.
	Logger *slog.Logger
}

// Advice describes the consequences of a condition and how to resolve it.
type Advice struct {
	// Follows describes the consequences if the condition is not resolved.
	Follows string
	// Do lists commands to run, and Runbook is the URL of the page with details.
	Do      []string
	Runbook string
}

// instance is the instance name for callers that do not send one.
const instance = "http"

// Server is an http.Handler for all routes of the API. Create one with [New].
type Server struct {
	cfg    Config
	client *client.Client
	// node is the connection for calls that bypass package client.
	node         *grpc.ClientConn
	coordination hawserv1.CoordinationClient
	queues       hawserv1.QueuesClient
	messages     hawserv1.MessagesClient
	transactions hawserv1.TransactionsClient
	mux          *http.ServeMux
	states       *stateLimiter
	rangeCache   stateCache
	activity     *activity.Lister
	// tracked maps the Progress-Id of each request in flight to its *progress.
	tracked sync.Map

	// closing is canceled when Close is called. All waiting requests then end.
	closing context.Context //nolint:containedctx // signals shutdown to requests
	close   context.CancelFunc

	mu      sync.Mutex // guards the fields below
	closed  bool
	running int           // requests in flight
	idle    chan struct{} // closed when the server is closed and no request is running
}

// New returns a server for the node at cfg.Endpoint. It does not wait for the node. Errors
// match hawser.ErrInvalid.
func New(cfg Config) (*Server, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithChainUnaryInterceptor(trackCall, readLocally),
		grpc.WithChainStreamInterceptor(trackStream, streamLocally),
	}
	if cfg.Dial != nil {
		options = append(options, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return cfg.Dial(ctx) }))
	}
	if cfg.Traces != nil {
		options = append(options, clienttracing.DialOptions(cfg.Traces)...)
	}
	if cfg.Local != nil {
		options = append(options, grpc.WithDefaultCallOptions(cfg.Local))
	}
	c, err := client.Dial(client.Config{
		Endpoints: []string{cfg.Endpoint}, OnlyEndpoints: true, Instance: instance, Logger: cfg.Logger, DialOptions: options[1:],
		MaxCachedBytes: cachedBytesFor(cfg.Memory),
	})
	if err != nil {
		return nil, fmt.Errorf("http api: %w", err)
	}
	if cfg.Local != nil {
		options = append(options, grpc.WithChainUnaryInterceptor(new(mux.Client).Unary)) // a client with only local calls starts no goroutines
	}
	node, err := grpc.NewClient("passthrough:///"+cfg.Endpoint, options...)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("http api: %w", err), c.Close())
	}
	s := &Server{
		cfg: cfg, client: c, node: node, coordination: hawserv1.NewCoordinationClient(node), messages: hawserv1.NewMessagesClient(node),
		queues:       hawserv1.NewQueuesClient(node),
		activity:     activity.NewLister(),
		transactions: hawserv1.NewTransactionsClient(node),
		mux:          http.NewServeMux(), states: newStateLimiter(maxStates, stateBytesFor(cfg.Memory)), idle: make(chan struct{}),
	}
	if cfg.LargeStates != nil {
		s.states.node = cfg.LargeStates
		s.states.reclaim = s.rangeCache.evictIdle
	}
	s.rangeCache.limit = int64(stateBytesFor(cfg.Memory) / 2)
	s.closing, s.close = context.WithCancel(context.Background())
	for _, r := range routes {
		s.mux.Handle(r.method+" "+r.path, r.handler(s))
	}
	return s, nil
}

// Close rejects new requests, ends waiting requests, and lets the others finish until ctx ends. It
// then closes the connections to the node.
func (s *Server) Close(ctx context.Context) error {
	s.mu.Lock()
	again := s.closed
	s.closed = true
	if !again && s.running == 0 {
		close(s.idle)
	}
	s.mu.Unlock()
	s.close()
	select {
	case <-s.idle:
	case <-ctx.Done():
	}
	s.rangeCache.clear()
	s.activity.Close()
	return errors.Join(s.client.Close(), s.node.Close())
}

// begin counts a request until end is called. It returns false if the server is closed.
func (s *Server) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.running++
	}
	return !s.closed
}

func (s *Server) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running--; s.closed && s.running == 0 {
		close(s.idle)
	}
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	secure(w.Header())
	if file := console.Find(r.URL.Path); file != nil && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
		if err := s.checkVisit(r); err != nil {
			fail(w, r, err)
			return
		}
		file.ServeHTTP(w, r)
		return
	}
	if s.shareWithOrigin(w, r) {
		return
	}
	if !s.begin() {
		fail(w, r, refuse(hawser.CodeUnavailable, r, "this node is stopping; try another node"))
		return
	}
	defer s.end()
	defer s.recover(w, r)
	r, err := s.admit(r) //nolint:contextcheck // admit uses the request's context
	if err == nil {
		err = s.checkPin(w, r)
	}
	if err != nil {
		fail(w, r, err)
		return
	}
	s.reportTestClock(w.Header())
	s.reportRole(w.Header())
	if s.cfg.Traces != nil {
		r = r.WithContext(propagation.TraceContext{}.Extract(r.Context(), propagation.HeaderCarrier(r.Header))) //nolint:contextcheck // the new context is derived from the request's context
	}
	r = r.WithContext(wire.WithInstance(r.Context(), cmp.Or(r.Header.Get("Hawser-Instance"), instance))) //nolint:contextcheck // the new context is derived from the request's context
	if _, pattern := s.mux.Handler(r); pattern == "" {
		s.unknown(w, r)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// unknown responds to a request that matches no route.
func (s *Server) unknown(w http.ResponseWriter, r *http.Request) {
	answer := &statusRecorder{header: w.Header()}
	s.mux.ServeHTTP(answer, r) // the mux sets the Allow header if the path exists for other methods
	w.Header().Del("Content-Length")
	err := refuse(hawser.CodeUnimplemented, r, "this node has no such route; GET /v1/openapi.json lists its routes")
	if answer.status == http.StatusMethodNotAllowed {
		err = refuse(hawser.CodeUnimplemented, r, "this route allows only "+w.Header().Get("Allow"))
	}
	fail(w, r, err)
}

// statusRecorder is a ResponseWriter that records the status and discards the body.
type statusRecorder struct {
	header http.Header
	status int
}

func (m *statusRecorder) Header() http.Header         { return m.header }
func (m *statusRecorder) Write(b []byte) (int, error) { return len(b), nil }
func (m *statusRecorder) WriteHeader(status int)      { m.status = status }

// recover responds to a request whose handler panicked. Other requests are unaffected.
func (s *Server) recover(w http.ResponseWriter, r *http.Request) {
	switch v := recover(); v {
	case nil:
	case http.ErrAbortHandler:
		panic(v)
	default:
		s.cfg.Logger.Error("request panicked", "method", r.Method, "path", r.URL.Path, "panic", v, "stack", string(debug.Stack()))
		fail(w, r, refuse(hawser.CodeInternal, r, "this is a bug; see the node's log for details"))
	}
}

// Off returns a handler that rejects every request. The argument why is the reason that the
// response gives.
func Off(why string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		secure(w.Header())
		fail(w, r, refuse(hawser.CodePermissionDenied, r, why))
	})
}

// refuse returns the error for a request that is rejected before its handler runs.
func refuse(code hawser.Code, r *http.Request, why string) error {
	return &hawser.Error{Code: code, Op: r.Method, Key: r.URL.Path, Msg: why}
}

// checkPath rejects a path that the mux would redirect. A client that followed the redirect would
// save to a different agent than it named.
func checkPath(r *http.Request) error {
	if p := r.URL.Path; p == "" || p[0] != '/' || path.Clean(p) != p {
		return refuse(hawser.CodeInvalid, r, "the path has an empty segment, \".\" or \"..\", or ends with a slash")
	}
	return nil
}
