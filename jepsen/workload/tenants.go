// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

const (
	// labelDeclared holds the limit that a version's writer has set, as JSON. Later saves do not keep the
	// label, so the checker does not depend on the labels that the cluster reads.
	labelDeclared = "declared"
	// slowInterval is a rate that is always raised or removed. It applies to few tasks, because a backlog
	// at that rate would prolong the run.
	slowInterval, maxSlowTasks = 2 * time.Second, 3
	maxTenants                 = 3
)

// limit is the limit of a key. A zero Concurrency or Interval sets no bound.
type limit struct {
	Key         string
	Concurrency uint64        `json:",omitempty"`
	Interval    time.Duration `json:",omitempty"`
	// Change is [check.ChangeRelabel] if the limit replaces the key's first limit.
	Change string `json:",omitempty"`
	// Definition is set for the tasks of [deployTopic].
	Definition string `json:",omitempty"`
}

// labels returns the option that gives an agent the limit.
func (l limit) labels() client.SaveOption {
	if l.Key == "" {
		return client.Labels(nil)
	}
	declared, _ := json.Marshal(l) //nolint:errchkjson // strings and numbers always encode
	labels := map[string]string{
		labelDeclared: string(declared), hawser.LabelLimit: l.Key,
		hawser.LabelConcurrency: fmt.Sprint(l.Concurrency), hawser.LabelRate: fmt.Sprint("1/", l.Interval.Milliseconds()),
	}
	if l.Definition != "" {
		labels[hawser.LabelTopic], labels[hawser.LabelLimitDefinition] = deployTopic, l.Definition
	}
	return client.Labels(labels)
}

// recordLimit records the limit that the writer of a version has set, if any.
func (q *Queues) recordLimit(v hawser.Version) error {
	text, ok := v.Labels[labelDeclared]
	if !ok {
		return nil
	}
	var l limit
	if err := json.Unmarshal([]byte(text), &l); err != nil {
		return fmt.Errorf("the limit of %s@%d: %w", v.Agent, v.Number, err)
	}
	if l.Definition == oldDefinition { // an outdated limit must neither delay a claim nor count it
		l = limit{Key: l.Key + "-outdated"}
	}
	q.recorder.Record(history.Op{
		Client: Harness, Kind: history.Limit, Agent: v.Agent.Name, Version: v.Number, Revision: uint64(v.Revision), Machine: v.CreatedAt.UnixNano(),
		Key: l.Key, Number: l.Concurrency, TTL: l.Interval, Reason: l.Change, Value: v.Labels[hawser.LabelTopic], Stale: true, Outcome: history.OK,
	})
	return nil
}

// task is the state of a tenant's agent, which makes one call and finishes.
type task struct {
	Takes time.Duration
	// Deployed is the limit in the workers' code, until a worker has saved it. Otherwise it is nil. The
	// state carries it because the workers share no memory.
	Deployed *limit `json:",omitempty"`
}

// step makes the task's call.
func (k *task) step(ctx context.Context) error {
	if !async.Sleep(ctx, k.Takes) {
		return ctx.Err()
	}
	return agent.Done
}

// backlog describes the tasks of one tenant. If second has neither a Change nor a Definition, the limit
// stays first.
type backlog struct {
	size          int
	takes         time.Duration
	first, second limit
}

func drawBacklog(rng *rand.Rand, key string) backlog {
	draw := func(intervals ...time.Duration) limit {
		return limit{Key: key, Concurrency: oneOf[uint64](rng, 0, 1, 2, 4, 8), Interval: oneOf(rng, intervals...)}
	}
	b := backlog{
		size: oneOf(rng, 1, 2, 4, maxBacklog), takes: oneOf(rng, 0, 200*time.Millisecond, 600*time.Millisecond),
		first: draw(0, 0, 150*time.Millisecond, slowInterval), second: draw(0, 20*time.Millisecond, 150*time.Millisecond),
	}
	if b.first.Interval == slowInterval {
		b.size = min(b.size, maxSlowTasks)
	} else if rng.IntN(2) == 0 {
		return b
	}
	if rng.IntN(4) == 0 {
		b.second = limit{Key: key}
	}
	if rng.IntN(2) == 0 {
		b.second.Change = check.ChangeRelabel
		return b
	}
	b.first.Definition, b.second.Definition = oldDefinition, newDefinition
	return b
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// startTenants gives a few new tenants backlogs of unequal sizes, and changes some of their limits.
func (q *Queues) startTenants(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for range 1 + rng.IntN(maxTenants) {
		if !q.startBacklog(ctx, id, conn, rng, drawBacklog(rng, fmt.Sprintf("tenant-%d-%d", id, q.recorder.Next()))) {
			return
		}
		pause(ctx, rng, 100*time.Millisecond)
	}
	pause(ctx, rng, 500*time.Millisecond) // a surge is several times the work of a job
}

// startBacklog creates the tasks of b, and reports whether all were acknowledged. If an operator changes
// the limit, it then saves the waiting tasks with the new limit, and adds one task.
func (q *Queues) startBacklog(ctx context.Context, id int, conn *client.Client, rng *rand.Rand, b backlog) bool {
	state := job{Task: &task{Takes: b.takes}}
	if b.second.Definition != "" {
		state.Task.Deployed = &b.second
	}
	encoded, _ := json.Marshal(state) //nolint:errchkjson // strings and numbers always encode
	put := func(i int, head uint64, l limit) bool {
		return q.enqueue(ctx, id, conn, fmt.Sprintf("%s/%s-%d", QueuesName, l.Key, i), head, encoded, l)
	}
	for i := range b.size {
		if !put(i, 0, b.first) {
			return false
		}
	}
	if b.second.Change != check.ChangeRelabel {
		return true
	}
	async.Sleep(ctx, time.Duration(rng.Int64N(int64(300*time.Millisecond))))
	for i := range b.size {
		put(i, q.site.Floor+1, b.second) // the cluster rejects the save if a worker has claimed the task
	}
	return put(b.size, 0, b.second)
}
