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
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// reclaimAgents and reclaimRecords limit the number of agents and the total number of records
	// that one log entry reclaims.
	reclaimAgents  = 16
	reclaimRecords = 256
	// retainedEvents and eventTTL are the retention limits of events, by count and by age.
	retainedEvents = 1_000_000
	eventTTL       = time.Hour
	// expireInterval is the interval at which the janitor checks uploads, tombstones and events.
	expireInterval = time.Minute
	// uploadTTL is the time for which an upload may be idle. tombstoneTTL is the time for which the
	// tombstone with a deleted agent's counters is kept. Both are in cluster time.
	uploadTTL    = 10 * time.Minute
	tombstoneTTL = 30 * 24 * time.Hour
	// trashTTL is the time for which a deleted agent can be restored, unless the disks are full.
	trashTTL = 7 * 24 * time.Hour
	// tombstoneBatchSize is the max number of tombstones or trashed agents that one command removes.
	tombstoneBatchSize = 256
	// sessionBatchSize is the max number of sessions that one command removes.
	sessionBatchSize = 256
)

// reclaim frees a bounded amount of the storage of deleted agents, and reports whether more may
// remain.
func (j *Janitor) reclaim(ctx context.Context) bool {
	agents, err := j.Garbage(reclaimAgents)
	if err != nil {
		j.term.Logger.Warn("failed to scan for deleted versions", "error", err)
		return false
	}
	if len(agents) == 0 {
		return false
	}
	commands := make([]fsm.Command, len(agents))
	for i, agent := range agents {
		commands[i] = &history.Reclaim{Agent: agent, Limit: uint32(reclaimRecords / len(agents))} //nolint:gosec // at most reclaimRecords
	}
	_, ok := j.submitAll(ctx, commands)
	return ok
}

// trim removes one batch of events that are past their retention, and reports whether more may
// remain. A busy cluster produces many batches per minute.
func (j *Janitor) trim(ctx context.Context) bool {
	if time.Since(j.trimmed) < expireInterval {
		return false
	}
	var before hawser.Revision
	err := j.view(func(v view) (err error) {
		before, err = v.EventsToTrim(retainedEvents, j.term.Now().Add(-eventTTL))
		return err
	})
	switch {
	case err != nil:
		j.term.Logger.Warn("failed to scan for old events", "error", err)
	case before != 0:
		return j.submit(ctx, &fsm.TrimEvents{Before: before})
	default:
		j.trimmed = time.Now()
	}
	return false
}

// expire removes abandoned uploads, old trash, old tombstones and expired sessions. It scans all of
// them on each call, and reports whether more may remain. While retention is paused, it keeps the
// tombstones, and also the trash unless the disks are full.
func (j *Janitor) expire(ctx context.Context) bool {
	if time.Since(j.expired) < expireInterval {
		return false
	}
	now := j.term.Now()
	trashCutoff, isFull := now.Add(-trashTTL), j.Full != nil && j.Full()
	if isFull {
		trashCutoff = now
	}
	var uploads [][16]byte
	var trashed, tombstones []hawser.AgentID
	var sessions []inbox.SessionRef
	err := j.view(func(v view) error {
		listed, err := v.Uploads(hawser.MaxPage)
		for _, u := range listed {
			if now.Sub(u.TouchedAt) > uploadTTL {
				uploads = append(uploads, u.ID)
			}
		}
		if err == nil {
			sessions, err = v.ExpiredSessions(now, hawser.MaxPage)
		}
		if err == nil && !isPaused(v) {
			tombstones, err = v.Tombstones(now.Add(-tombstoneTTL), hawser.MaxPage)
		}
		if err == nil && (isFull || !isPaused(v)) {
			trashed, err = v.Trashed(trashCutoff, hawser.MaxPage)
		}
		return err
	})
	if err != nil {
		j.term.Logger.Warn("failed to scan for expired records", "error", err)
		return false
	}
	more := len(uploads) == hawser.MaxPage || len(tombstones) == hawser.MaxPage || len(trashed) == hawser.MaxPage || len(sessions) == hawser.MaxPage
	for chunk := range slices.Chunk(uploads, 1) { // one upload per command, because each may have thousands of parts
		if !j.submit(ctx, &history.ExpireUploads{Uploads: chunk, Before: now.Add(-uploadTTL).UnixNano()}) {
			return false
		}
	}
	for chunk := range slices.Chunk(trashed, tombstoneBatchSize) {
		if !j.submit(ctx, &history.EmptyTrash{Agents: chunk, Before: trashCutoff.UnixNano()}) {
			return false
		}
	}
	for chunk := range slices.Chunk(tombstones, tombstoneBatchSize) {
		if !j.submit(ctx, &history.PruneTombstones{Agents: chunk, Before: now.Add(-tombstoneTTL).UnixNano()}) {
			return false
		}
	}
	for chunk := range slices.Chunk(sessions, sessionBatchSize) {
		if !j.submit(ctx, &inbox.ExpireSessions{Sessions: chunk}) {
			return false
		}
	}
	if !more {
		j.expired = time.Now()
	}
	return more
}

// expireBatchSize is the max number of agents that one log entry deletes.
const expireBatchSize = 16

// idleScan is the state of one scan for agents that have been idle for too long.
type idleScan struct {
	// ended is when the previous scan ended. running is set while a scan is in progress.
	ended   time.Time
	running bool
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
		if isPaused(v) {
			return errNothing
		}
		if !scan.running {
			if v.RetentionStamp() == j.expirable.stamp && time.Since(scan.ended) < j.expirable.interval(v.Info().Revision) {
				return errNothing
			}
			if err := j.expirable.begin(v, j.term.Now()); err != nil {
				return err
			}
		}
		list, more, err = j.expirable.next(v, j.term.Now())
		return err
	})
	if errors.Is(err, errNothing) {
		return false
	}
	if err != nil {
		j.term.Logger.Warn("failed to scan for expired agents", "error", err)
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
	if scan.running = err == nil && more; !scan.running {
		if scan.deleted > 0 {
			j.term.Logger.Info("agents expired", "agents", scan.deleted)
		}
		*scan = idleScan{ended: time.Now()}
		return false
	}
	return async.Sleep(ctx, pauseFactor*time.Since(start))
}
