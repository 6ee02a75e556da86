// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// call is one request to the cluster, including its retries. The generated gRPC clients use a call
// as their connection. See [callState] for its life cycle. A call is not safe for concurrent use.
type call struct {
	conn    *conn
	op, key string
	kind    callKind
	shape   callShape
	// id is the request id of a deduplicated call.
	id hawser.RequestID
	// repeat is set if this or another process has already sent a request with the same id.
	repeat bool
	// settledBy is optional. If the call's final error matches one of these errors, it proves that no
	// attempt was executed, so the call reports a failure instead of an unknown outcome.
	settledBy []error
	// amend is optional. It may modify the request after a node has rejected it with err, and
	// reports whether it did.
	amend func(err error) bool

	// order tracks the endpoints that the call has tried.
	order attemptOrder
	// aboutNode is set if the call asks about the responding node itself. Such a node need not
	// belong to a cluster yet.
	aboutNode bool
	// needsConnection is set if the call ends as soon as the client has no open connection.
	needsConnection bool
	// risk describes what the call may create. The client delays such calls until it is sure that
	// it is connected to the right cluster; see [unconfirmedCluster].
	risk creationRisk
	// throttled is set for calls that many agents make at once. Unless such a call is large, it
	// waits for a permit from the client's congestion [window].
	throttled bool
	// bytes is the size of the request or of the expected response.
	bytes int
	// workTime is the expected processing time on the node. It is added to the timeout of each attempt.
	workTime time.Duration
	// isPoll is set if the node may respond at any time within workTime. The call then measures no latency,
	// and is not reported to [Config.OnCall].
	isPoll bool
	// fromCache is set if the call sent or fetched only a delta against the cached state. It is
	// reported as [Call.FromCopy].
	fromCache bool

	progress
}

// callKind classifies a call by the effect of executing it twice.
type callKind uint8

const (
	readOnly     callKind = iota // a second execution has no effect
	idempotent                   // a second execution is harmless
	deduplicated                 // the cluster recognizes a retry by its request id, and executes the call only once
	reconfigures                 // a membership change: an immediate retry is harmless, but the membership may change between attempts
	onlyOnce                     // a second execution is harmful, so the call ends as soon as it may have been executed
)

// callShape describes the messages of an attempt, which determines how its time is limited.
type callShape uint8

const (
	unary     callShape = iota // one request and one response, within a deadline
	transfers                  // a state is streamed in several messages, and the timeout is suspended while messages keep arriving
	listens                    // a stream that has no time limit once it is established
)

// read returns a read-only call. It prefers the leader unless a stale response is acceptable.
func (c *conn) read(op, key string, o readOptions) *call {
	return &call{conn: c, op: op, key: key, order: attemptOrder{leader: !o.stale && !c.cfg.Stale}}
}

// readAnywhere returns a read-only call that any node can serve.
func (c *conn) readAnywhere(op, key string) *call { return &call{conn: c, op: op, key: key} }

// change returns an idempotent write.
func (c *conn) change(op, key string) *call {
	return &call{conn: c, op: op, key: key, kind: idempotent, order: attemptOrder{leader: true}}
}

// request returns a write that the cluster deduplicates by id. repeat indicates that the id was
// sent before.
func (c *conn) request(op string, id hawser.RequestID, repeat bool) *call {
	return &call{conn: c, op: op, key: id.Agent.String(), kind: deduplicated, id: id, repeat: repeat, order: attemptOrder{leader: true}}
}

// Invoke implements grpc.ClientConnInterface. It retries the request until it gets a response, and
// returns a Hawser error. Within [call.do], it sends the request only once.
func (cl *call) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	if cl.at != nil {
		cl.setAttempt(req)
		if cl.conn.cfg.Stale {
			wire.MakeStale(req, 0)
		}
		return cl.explainUnsent(req, cl.at.endpoint.conn.Invoke(ctx, method, req, resp, append(opts, grpc.Peer(&cl.at.peer))...))
	}
	return cl.do(ctx, func(ctx context.Context) (*hawserv1.Header, error) {
		err := cl.Invoke(ctx, method, req, resp, opts...)
		answer, _ := resp.(interface{ GetHeader() *hawserv1.Header }) // the assertion cannot fail, because every response type has a header
		return answer.GetHeader(), err
	})
}

// explainUnsent returns a final rejection if err occurred because req cannot be encoded. gRPC
// reports an encoding failure as an internal error. The client would otherwise retry the call until
// the deadline, and then report an unknown outcome.
func (cl *call) explainUnsent(req any, err error) error {
	if m, ok := req.(proto.Message); ok && status.Code(err) == codes.Internal {
		if _, why := proto.Marshal(m); why != nil {
			return wire.ToStatus(&hawser.Error{
				Code: hawser.CodeInvalid, Op: cl.op, Key: strings.ToValidUTF8(cl.key, "?"), Msg: "a label or another string is not valid UTF-8; encode it as UTF-8",
			}, wire.Leader{})
		}
	}
	return err
}

// NewStream implements grpc.ClientConnInterface. It opens a stream to the node of the current
// attempt, so it may be called only within [call.do].
func (cl *call) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := cl.at.endpoint.conn.NewStream(ctx, desc, method, append(opts, grpc.Peer(&cl.at.peer))...)
	if err == nil && cl.conn.cfg.Stale {
		stream = staleSender{stream}
	}
	return stream, err
}

// setAttempt writes the zero-based attempt number into each request id of a write.
func (cl *call) setAttempt(req any) {
	if all, ok := req.(*hawserv1.SaveAllRequest); ok {
		for _, save := range all.GetSaves() {
			cl.setAttempt(save)
		}
	}
	if m, ok := req.(interface{ GetRequest() *hawserv1.RequestID }); ok && cl.kind != readOnly && m.GetRequest() != nil {
		m.GetRequest().Attempt = cl.attempts
	}
}

// staleSender is a stream that applies [wire.MakeStale] to its requests.
type staleSender struct{ grpc.ClientStream }

// SendMsg implements grpc.ClientStream.
func (s staleSender) SendMsg(m any) error {
	wire.MakeStale(m, 0)
	return s.ClientStream.SendMsg(m)
}
