// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// MakeStale changes a linearizable read request into a stale one, for which the node waits until it
// has applied minRevision. It leaves all other requests unchanged. Every request that has read
// options keeps them in a field named "read".
func MakeStale(request any, minRevision uint64) {
	m, ok := request.(proto.Message)
	if !ok {
		return
	}
	field := m.ProtoReflect().Descriptor().Fields().ByName("read")
	if field == nil || field.Message() == nil {
		return
	}
	read, ok := m.ProtoReflect().Mutable(field).Message().Interface().(*hawserv1.ReadOptions)
	if !ok || read.GetConsistency() != hawserv1.Consistency_CONSISTENCY_LINEARIZABLE {
		return
	}
	read.Consistency = hawserv1.Consistency_CONSISTENCY_STALE
	read.MinRevision = max(read.GetMinRevision(), minRevision)
}
