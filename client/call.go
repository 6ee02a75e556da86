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
	"github.com/hawserdb/hawser/internal/wire"
)

// call is one operation, and the connection on which the generated API sends it. The router
// chooses the node of each attempt (router.go), and the call is repeated until it is answered
// (retry.go). It is for one goroutine.
type call struct {
	conn    *conn
	op, key string
	// write: an attempt without answer may have been executed.
	write bool
	// id is that of a save or delete; nil for reads and cluster changes.
	id *hawser.RequestID
	// repeat: the id was sent before this call, by whomever.
	repeat bool
	// settles reports of a call without id whether a refusal of one attempt tells what
	// became of all of them; nil for never.
	settles func(err error) bool
	// once: a second execution would do harm, and the cluster does not recognise it. The call
	// is never repeated once it may have been executed.
	once bool
	// harmless: a write without id that may be executed twice.
	harmless bool
	// leader: the leader answers soonest.
	leader bool
	// node: the call is about the node that answers, which need not belong to a cluster.
	node bool
	// founds: it makes something new. needs are agents without which it would.
	founds bool
	needs  []hawser.AgentID
	// finds: if the agent is not found, the caller begins a new one.
	finds bool
	// bytes is the size of what an attempt sends or expects, most the largest size that the
	// call may come to.
	bytes, most int
	// slow adds to the time of an attempt, longer to that of the whole call.
	slow, longer time.Duration
	// queues: many agents may make such a call at the same time, so while it is short it takes
	// its turn in the client's window.
	queues bool
	// streams: the request or the answer is a stream, which may outlast the call's budget.
	streams bool
	// amend changes the request after a refusal, and reports whether it did; nil for never.
	amend func(err error) bool
	// fromCopy reports that the client's copy of a state saved sending most of it; nil for never.
	fromCopy func() bool

	// at is the attempt under way; nil outside of [call.do].
	at *attempt
	// attempts counts those of a call that has ended.
	attempts uint32
}

// read returns a call that changes nothing. Unless a stale answer will do it goes to the leader.
func (c *conn) read(op, key string, o readOptions) *call {
	return &call{conn: c, op: op, key: key, leader: !o.stale}
}

// readAnywhere returns a call that changes nothing, for any node.
func (c *conn) readAnywhere(op, key string) *call { return &call{conn: c, op: op, key: key} }

// change returns a write that may be executed twice.
func (c *conn) change(op, key string) *call {
	return &call{conn: c, op: op, key: key, write: true, harmless: true, leader: true}
}

// request returns a write that the cluster recognises by its id and executes once. repeat says
// that the id was sent before.
func (c *conn) request(op string, id hawser.RequestID, repeat bool) *call {
	return &call{conn: c, op: op, key: id.Agent.String(), id: &id, write: true, repeat: repeat, leader: true}
}

// Invoke implements grpc.ClientConnInterface: it sends the request until it is answered, or
// once within [call.do]. The error is a Hawser error.
func (cl *call) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	if cl.at != nil {
		cl.mark(req)
		return cl.explainUnsent(req, cl.at.to.Invoke(ctx, method, req, resp, append(opts, cl.at.peer)...))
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
	return cl.at.to.NewStream(ctx, desc, method, append(opts, cl.at.peer)...)
}

// mark writes the number of the attempt into the id, or ids, of a write.
func (cl *call) mark(req any) {
	if all, ok := req.(*hawserv1.SaveAllRequest); ok {
		for _, save := range all.GetSaves() {
			cl.mark(save)
		}
	}
	if m, ok := req.(interface{ GetRequest() *hawserv1.RequestID }); ok && cl.write && m.GetRequest() != nil {
		m.GetRequest().Attempt = cl.at.number
	}
}

// attempt is one attempt of a call.
type attempt struct {
	to *grpc.ClientConn
	// number counts from 0.
	number uint32
	// peer notes whether the attempt has reached a connection.
	peer grpc.CallOption
	// begun says that the answer of a call that streams has begun, and is of this size;
	// negative for one that may take any time.
	begun func(size int64)
	// motion is told of each message of a state, and limit is how long the attempt waits for one.
	motion *motion
	limit  time.Duration
}
