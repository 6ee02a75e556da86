// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// makeStale has a request that says how old its answer may be take what the node has. Each
// such request has a field of this name.
func makeStale(request any) {
	m, ok := request.(proto.Message)
	if !ok {
		return
	}
	field := m.ProtoReflect().Descriptor().Fields().ByName("read")
	if field == nil || field.Message() == nil {
		return
	}
	read, ok := m.ProtoReflect().Mutable(field).Message().Interface().(*hawserv1.ReadOptions)
	if ok && read.GetConsistency() == hawserv1.Consistency_CONSISTENCY_LINEARIZABLE {
		read.Consistency = hawserv1.Consistency_CONSISTENCY_STALE
	}
}

// staleSender is a stream whose requests are made stale.
type staleSender struct{ grpc.ClientStream }

// SendMsg implements grpc.ClientStream.
func (s staleSender) SendMsg(m any) error {
	makeStale(m)
	return s.ClientStream.SendMsg(m)
}
