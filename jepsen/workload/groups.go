// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// The appends that begin within one groupWindow claim to be a group of groupSize appends.
const groupWindow, groupSize = 100 * time.Millisecond, 2

// groupOptions makes half of the clients append in groups, as the HTTP API does for the parts of a
// shared request. Some groups become complete, and the leader waits in vain for the others.
func groupOptions(id int) []grpc.DialOption {
	if id%4 >= 2 { // not every second client, because those run in processes of their own
		return nil
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(groupAppend)}
}

func groupAppend(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	if r, ok := req.(*hawserv1.AppendStreamRequest); ok {
		r = proto.CloneOf(r)
		r.Group, r.GroupSize = uint64(time.Now().UnixNano()/int64(groupWindow)), groupSize
		req = r
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}
