// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fakecluster

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Call is one call as it arrives at a node.
type Call struct {
	// Node is the index of the node, Method the name such as "Save".
	Node   int
	Method string
	// Request is the request, or the first one of a client stream.
	Request any
	// Receive returns the next message of a client stream, or io.EOF after the last. It is nil for
	// other calls. Execute still sees the messages that Receive returned.
	Receive func() (any, error)
	// Execute runs the call as it would have run without a fault. It returns
	// [Messages] for a stream of responses.
	Execute func() (any, error)
}

// Messages is a stream of responses.
type Messages []any

// Slow is a stream of responses with a pause before each.
type Slow struct {
	Messages Messages
	Pause    time.Duration
}

// Fault handles a call instead of the node. No lock is held while it runs. If it returns both
// messages and an error, the messages are sent first.
type Fault func(ctx context.Context, c Call) (any, error)

// SetFault installs fault for all calls except Status and health checks, on all nodes. Nil removes it.
func (c *Cluster) SetFault(fault Fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fault = fault
}

// Pass executes the call normally.
func Pass(_ context.Context, c Call) (any, error) { return c.Execute() }

// Hang neither executes nor answers the call.
func Hang(ctx context.Context, _ Call) (any, error) {
	<-ctx.Done()
	return nil, status.FromContextError(ctx.Err()).Err()
}

// Swallow executes the call and never answers.
func Swallow(ctx context.Context, c Call) (any, error) {
	if _, err := c.Execute(); err != nil {
		return nil, err
	}
	return Hang(ctx, c)
}

// Break fails like a broken connection without executing the call.
func Break(context.Context, Call) (any, error) {
	return nil, status.Error(codes.Unavailable, "connection reset by peer")
}

// BreakAfter executes the call and then fails like a broken connection.
func BreakAfter(_ context.Context, c Call) (any, error) {
	if _, err := c.Execute(); err != nil {
		return nil, err
	}
	return nil, status.Error(codes.Unavailable, "connection reset by peer")
}

// Cut returns a fault that executes the call and breaks the response stream after n messages.
func Cut(n int) Fault {
	return func(_ context.Context, c Call) (any, error) {
		resp, err := c.Execute()
		if err != nil {
			return nil, err
		}
		messages := resp.(Messages)
		return messages[:min(n, len(messages))], status.Error(codes.Unavailable, "connection reset by peer")
	}
}

// CutRequests returns a fault that receives n messages of a client stream and then fails like a
// broken connection, without executing the call.
func CutRequests(n int) Fault {
	return func(ctx context.Context, c Call) (any, error) {
		for range n - 1 { // the first request was already received before the fault was called
			if _, err := c.Receive(); err != nil {
				return nil, err
			}
		}
		return Break(ctx, c)
	}
}

// Answer returns a fault that sends response without executing the call.
func Answer(response any) Fault {
	return func(context.Context, Call) (any, error) { return response, nil }
}

// Refuse returns a fault that fails with a Hawser error code without executing the call.
func Refuse(code hawser.Code) Fault {
	return func(context.Context, Call) (any, error) {
		return nil, wire.ToStatus(&hawser.Error{Code: code, Msg: "scripted"}, wire.Leader{})
	}
}

// Redirect returns a fault that fails with a leader hint, like a node that does not forward.
func Redirect(leader wire.Leader) Fault {
	return func(context.Context, Call) (any, error) {
		return nil, wire.ToStatus(&hawser.Error{Code: hawser.CodeNotLeader}, leader)
	}
}

// Script applies the faults in order, one to each call of method. Later calls and other methods
// execute normally.
func Script(method string, faults ...Fault) Fault {
	var at atomic.Int64
	return func(ctx context.Context, c Call) (any, error) {
		if c.Method != method {
			return c.Execute()
		}
		if i := int(at.Add(1)) - 1; i < len(faults) {
			return faults[i](ctx, c)
		}
		return c.Execute()
	}
}

// Always applies a fault to every call of the method.
func Always(method string, fault Fault) Fault {
	return func(ctx context.Context, c Call) (any, error) {
		if c.Method != method {
			return c.Execute()
		}
		return fault(ctx, c)
	}
}
