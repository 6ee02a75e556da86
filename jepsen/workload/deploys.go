// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
)

// The tasks of deployTopic are queued with a limit of oldDefinition, and their workers have newDefinition.
const deployTopic, oldDefinition, newDefinition = "deployed", "old", "new"

// serveDeployed runs the tasks of deployTopic until ctx is done.
func (q *Queues) serveDeployed(ctx context.Context, id int, conn *client.Client, concurrency int, ttl time.Duration) {
	r := client.DueRequest{
		Prefix: QueuesName, Topics: []client.Topic{{Name: deployTopic, LimitDefinition: newDefinition}}, Max: concurrency, TTL: ttl, Wait: callTime,
	}
	for ctx.Err() == nil {
		claims, err := conn.ClaimDue(ctx, r)
		if err != nil {
			async.Sleep(ctx, 100*time.Millisecond)
		}
		var tasks sync.WaitGroup
		for _, due := range claims {
			tasks.Go(func() {
				end := own(ctx, q.recorder, id, due.Agent().ID().Name, due.Claim)
				_ = runDeployed(ctx, due) // after an error the task is still due
				end()
				_ = release(ctx, due.Claim) // after an error the claim expires
			})
		}
		tasks.Wait()
	}
}

// runDeployed makes a task's call. If the task has an outdated limit, runDeployed instead saves the workers'
// limit and leaves the task due, as a worker of durable runs does.
func runDeployed(ctx context.Context, due client.DueClaim) error {
	ctx, cancel := context.WithTimeout(ctx, 2*callTime)
	defer cancel()
	var state job
	cp, err := due.Restore(ctx)
	if err == nil {
		err = json.Unmarshal(cp.State, &state)
	}
	if err != nil {
		return err
	}
	cause := client.Label(labelCause, check.CauseWake)
	if l := state.Task.Deployed; l != nil {
		state.Task.Deployed = nil
		_, err = due.SaveJSON(ctx, state, cause, client.WakeAt(QueuesName, time.Time{}), l.labels())
		return err
	}
	if !async.Sleep(ctx, state.Task.Takes) {
		return ctx.Err()
	}
	// The labels keep the slot until the claim ends.
	kept := map[string]string{hawser.LabelQueue: QueuesName, hawser.LabelTopic: deployTopic, hawser.LabelLimit: cp.Version.Labels[hawser.LabelLimit]}
	_, err = due.SaveJSON(ctx, state, cause, client.Labels(kept), client.Finish())
	return err
}
