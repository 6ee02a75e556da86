// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// MaxDueWait is the max time for which a ClaimDue call waits.
const MaxDueWait = time.Minute

// QueueToProto returns q as a message.
func QueueToProto(q hawser.Queue) *hawserv1.Queue {
	return &hawserv1.Queue{
		Namespace: q.Namespace, Prefix: q.Prefix, Topic: q.Topic, Served: q.Served,
		Due: q.Due, Sleeping: q.Sleeping, Running: q.Running, Limited: q.Limited,
		OldestWait: durationpb.New(q.OldestWait), WaitingWorkers: uint32(q.WaitingWorkers),
	}
}

// QueueFromProto converts a queue in a response.
func QueueFromProto(m *hawserv1.Queue) hawser.Queue {
	return hawser.Queue{
		Namespace: m.GetNamespace(), Prefix: m.GetPrefix(), Topic: m.GetTopic(), Served: m.GetServed(),
		Due: m.GetDue(), Sleeping: m.GetSleeping(), Running: m.GetRunning(), Limited: m.GetLimited(),
		OldestWait: m.GetOldestWait().AsDuration(), WaitingWorkers: int(m.GetWaitingWorkers()),
	}
}
