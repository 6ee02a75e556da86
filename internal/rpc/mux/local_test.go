// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// dialLocal starts n, and returns a client whose calls are local.
func (n *node) dialLocal(t *testing.T) hawserv1.StateClient {
	t.Helper()
	n.start(true)
	t.Cleanup(n.stop)
	client, closeConn := n.dial(t, &Client{}, grpc.WithDefaultCallOptions(n.exchanges.Local(n.listener.Addr())))
	t.Cleanup(closeConn)
	return client
}

// A local call has the same result as a call over the connection. Its handler sees the same
// metadata, method and peer, and none of the caller's context values.
func TestLocal_SameAsDirect(t *testing.T) {
	type callerKey struct{}
	conflict := wire.ToStatus(&hawser.ConflictError{Agent: hawser.AgentID{Namespace: "n", Name: "a"}, Head: hawser.Version{Number: 7}}, wire.Leader{})
	for name, c := range map[string]struct {
		err           error
		agent, header string
		isLocal       bool
	}{
		"success":        {isLocal: true},
		"refusal":        {err: conflict, isLocal: true},
		"other error":    {err: errors.New("failed"), isLocal: true},
		"invalid UTF-8":  {agent: "\xff"},
		"invalid header": {header: "é"},
		"long header":    {header: strings.Repeat("x", maxLocalMetadata)},
		"large request":  {agent: strings.Repeat("x", maxLocalRequest)},
	} {
		t.Run(name, func(t *testing.T) {
			var seen string
			n := &node{save: func(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
				method, _ := grpc.Method(ctx)
				from, _ := peer.FromContext(ctx)
				_, hasDeadline := ctx.Deadline()
				seen = fmt.Sprint(method, from.Addr, hasDeadline, metadata.ValueFromIncomingContext(ctx, "key"), ctx.Value(callerKey{}))
				resp, _ := echo(ctx, r)
				return resp, c.err
			}}
			client := n.dialLocal(t)
			ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), callerKey{}, 1), time.Minute)
			defer cancel()
			ctx = metadata.AppendToOutgoingContext(ctx, "key", c.header)
			call := func(opts ...grpc.CallOption) string {
				seen = ""
				resp, err := client.Save(ctx, request(c.agent), opts...)
				return fmt.Sprint(seen, resp, status.Convert(err).Proto())
			}
			local := call()
			if c.isLocal && n.alone.Load()+n.streams.Load() != 0 {
				t.Error("the call used the connection")
			}
			if direct := call(Direct()); local != direct {
				t.Errorf("local:  %.300s\ndirect: %.300s", local, direct)
			}
		})
	}
}

// A local call ends when its caller cancels it. CloseLocal waits for the other calls, and cancels
// them when its context ends. Later calls use the connection.
func TestLocal_CancelAndClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{save: func(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
			duration, _ := time.ParseDuration(r.GetAgent().GetName())
			select {
			case <-time.After(duration):
				return echo(ctx, r)
			case <-ctx.Done():
				return nil, errors.New("interrupted")
			}
		}}
		client := n.dialLocal(t)
		start := func(ctx context.Context, duration string) <-chan codes.Code {
			done := make(chan codes.Code, 1)
			go func() {
				_, err := client.Save(ctx, request(duration))
				done <- status.Code(err)
			}()
			return done
		}
		ctx, cancel := context.WithCancel(t.Context())
		canceled, short, long := start(ctx, "1h"), start(t.Context(), "1s"), start(t.Context(), "1h")
		synctest.Wait()
		cancel()
		drain, endDrain := context.WithTimeout(t.Context(), 2*time.Second)
		defer endDrain()
		n.exchanges.CloseLocal(drain)
		if got := [...]codes.Code{<-canceled, <-short, <-long}; got != [...]codes.Code{codes.Canceled, codes.OK, codes.Unavailable} {
			t.Errorf("the calls ended with %v", got)
		}
		if code := <-start(t.Context(), "1s"); code != codes.OK || n.alone.Load() != 1 {
			t.Errorf("after CloseLocal: %v, and %d calls on the connection", code, n.alone.Load())
		}
	})
}
