// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/async"
)

// expireBatchSize is the max number of agents that one log entry deletes.
const expireBatchSize = 16

// idleScan is the state of one scan for agents that have been idle for too long.
type idleScan struct {
	// ended is when the previous scan ended. last is the cursor of the current scan.
	ended time.Time
	last  hawser.AgentID
	// stamp identifies the retention policies that the scan uses.
	stamp uint64
	// deleted counts the agents that the scan has deleted.
	deleted int
}

// expireAgents deletes agents that have expired, and reports whether there may be more.
func (j *Janitor) expireAgents(ctx context.Context) bool {
	scan := &j.idle
	start := time.Now()
	var list []history.Expire
	var more bool
	err := j.view(func(v view) (err error) {
		stamp := v.RetentionStamp()
		if scan.last.IsZero() && stamp == scan.stamp && time.Since(scan.ended) < passInterval {
			return errNothing
		}
		scan.stamp = stamp
		list, scan.last, more, err = v.Expired(scan.last, scanAgents, j.term.Now())
		return err
	})
	if errors.Is(err, errNothing) {
		return false
	}
	if err != nil {
		j.term.Logger.Warn("looking for expired agents failed", "error", err)
	}
	if err != nil || !more {
		if scan.deleted > 0 {
			j.term.Logger.Info("agents expired", "agents", scan.deleted)
		}
		*scan = idleScan{ended: time.Now(), stamp: scan.stamp}
		return false
	}
	for some := range slices.Chunk(list, expireBatchSize) {
		commands := make([]fsm.Command, len(some))
		for i := range some {
			some[i].Nonce = hawser.NewNonce()
			commands[i] = &some[i]
		}
		results, _ := j.submitAll(ctx, commands)
		for _, res := range results {
			if res.Err == nil {
				scan.deleted++
			}
		}
		if ctx.Err() != nil {
			return false
		}
	}
	return async.Sleep(ctx, pauseFactor*time.Since(start))
}
