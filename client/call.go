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

// call describes one request to the cluster, and is the connection over which the generated API
// sends it. life.go has the states that a call goes through. A call is for one goroutine.
type call struct {
	conn    *conn
	op, key string
	kind    callKind
	shape   callShape
	// id is the request id of a call of the kind deduplicated.
	id hawser.RequestID
	// repeat says that the request was sent before this call, by any process.
	repeat bool
	// settledBy is a refusal which proves that no attempt was executed, or nil.
	settledBy error
	// amend changes the request after a refusal, and reports whether it did. It may be nil.
	amend func(err error) bool

	// tour is the way through the endpoints.
	tour tour
	// aboutNode says that the call asks about the answering node, which need not belong to a cluster.
	aboutNode bool
	// presumes says what the call must not do while the client doubts its cluster.
	presumes presumption
	// queues says that many agents make this call at once, so a short one waits for the window.
	queues bool
	// bytes is the size of the request or of the expected answer.
	bytes int
	// slow is the time that the node works on the call. Each attempt gets it on top.
	slow time.Duration
	// fromCopy is [Call.FromCopy].
	fromCopy bool

	progress
}

// callKind says what a second execution of a call would do.
type callKind uint8

const (
	readOnly     callKind = iota // nothing
	idempotent                   // no harm
	deduplicated                 // the cluster recognises the request id, and executes it once
	reconfigures                 // no harm at once, but the members may have changed since
	onlyOnce                     // harm, so the call ends as soon as it may have been executed
)

// callShape says which messages an attempt has, and thereby what limits its time.
type callShape uint8

const (
	unary     callShape = iota // one request and one answer, within a deadline
	transfers                  // a state in several messages; the time limit stands still while it moves
	listens                    // a stream without a time limit once it has begun
)

// read returns a call that changes nothing. Unless a stale answer will do it goes to the leader.
func (c *conn) read(op, key string, o readOptions) *call {
	return &call{conn: c, op: op, key: key, tour: tour{leader: !o.stale && !c.cfg.Stale}}
}

// readAnywhere returns a call that changes nothing, for any node.
func (c *conn) readAnywhere(op, key string) *call { return &call{conn: c, op: op, key: key} }

// change returns a write that may be executed twice.
func (c *conn) change(op, key string) *call {
	return &call{conn: c, op: op, key: key, kind: idempotent, tour: tour{leader: true}}
}

// request returns a write that the cluster recognises by its id and executes once. repeat says
// that the id was sent before.
func (c *conn) request(op string, id hawser.RequestID, repeat bool) *call {
	return &call{conn: c, op: op, key: id.Agent.String(), kind: deduplicated, id: id, repeat: repeat, tour: tour{leader: true}}
}

// Invoke implements grpc.ClientConnInterface: it sends the request until it is answered, or
// once within [call.do]. The error is a Hawser error.
func (cl *call) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	if cl.at != nil {
		cl.mark(req)
		if cl.conn.cfg.Stale {
			makeStale(req)
		}
		return cl.explainUnsent(req, cl.at.to.conn.Invoke(ctx, method, req, resp, append(opts, grpc.Peer(&cl.at.peer))...))
	}
	return cl.do(ctx, func(ctx context.Context) (*hawserv1.Header, error) {
		err := cl.Invoke(ctx, method, req, resp, opts...)
		answer, _ := resp.(interface{ GetHeader() *hawserv1.Header }) // all have one
		return answer.GetHeader(), err
	})
}

// explainUnsent turns the error of a request that cannot be encoded into a refusal. gRPC reports such a request
// as an internal error, which the client would repeat until the deadline and then call an unknown outcome.
func (cl *call) explainUnsent(req any, err error) error {
	if m, ok := req.(proto.Message); ok && status.Code(err) == codes.Internal {
		if _, why := proto.Marshal(m); why != nil {
			return wire.ToStatus(&hawser.Error{
				Code: hawser.CodeInvalid, Op: cl.op, Key: strings.ToValidUTF8(cl.key, "?"), Msg: "a label or another text is not UTF-8; write it as UTF-8",
			}, wire.Leader{})
		}
	}
	return err
}

// NewStream implements grpc.ClientConnInterface: it opens a stream at the node of the attempt
// under way, and is for use within [call.do].
func (cl *call) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := cl.at.to.conn.NewStream(ctx, desc, method, append(opts, grpc.Peer(&cl.at.peer))...)
	if err == nil && cl.conn.cfg.Stale {
		stream = staleSender{stream}
	}
	return stream, err
}

// mark writes the number of the attempt, from 0, into the id or ids of a write.
func (cl *call) mark(req any) {
	if all, ok := req.(*hawserv1.SaveAllRequest); ok {
		for _, save := range all.GetSaves() {
			cl.mark(save)
		}
	}
	if m, ok := req.(interface{ GetRequest() *hawserv1.RequestID }); ok && cl.kind != readOnly && m.GetRequest() != nil {
		m.GetRequest().Attempt = cl.attempts
	}
}
