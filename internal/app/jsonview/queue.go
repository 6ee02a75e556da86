// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import "github.com/hawserdb/hawser"

// Queue is a queue of agents.
type Queue struct {
	Namespace      string `json:"namespace"`
	Prefix         string `json:"prefix"`
	Topic          string `json:"topic"`
	Served         bool   `json:"served" doc:"whether the agents under the prefix are in this queue without the label hawser.queue"`
	Due            uint64 `json:"due" doc:"agents that a worker can claim now"`
	Sleeping       uint64 `json:"sleeping" doc:"agents with a wake time or a postponement in the future"`
	Running        uint64 `json:"running" doc:"agents that are claimed"`
	Limited        uint64 `json:"limited" doc:"agents that would be due without their concurrency limit or rate limit"`
	OldestWait     int64  `json:"oldest_wait_ms" doc:"the time for which the oldest due agent has waited"`
	WaitingWorkers int    `json:"waiting_workers" doc:"calls that are waiting for a due agent of this queue"`
}

// OfQueue returns the JSON form of a queue.
func OfQueue(q hawser.Queue) Queue {
	return Queue{
		Namespace: q.Namespace, Prefix: q.Prefix, Topic: q.Topic, Served: q.Served,
		Due: q.Due, Sleeping: q.Sleeping, Running: q.Running, Limited: q.Limited,
		OldestWait: q.OldestWait.Milliseconds(), WaitingWorkers: q.WaitingWorkers,
	}
}
