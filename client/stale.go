// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// makeStale changes a linearizable read request into a stale one. Every request that has read
// options keeps them in a field named "read".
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

// staleSender is a stream that applies makeStale to its requests.
type staleSender struct{ grpc.ClientStream }

// SendMsg implements grpc.ClientStream.
func (s staleSender) SendMsg(m any) error {
	makeStale(m)
	return s.ClientStream.SendMsg(m)
}
