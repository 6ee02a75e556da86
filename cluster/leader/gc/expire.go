// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
)

const (
	// reclaimAgents and reclaimRecords limit the number of agents and the total number of records
	// that one log entry reclaims.
	reclaimAgents  = 16
	reclaimRecords = 256
	// keptEvents and eventTime are the retention limits of events, by count and by age.
	keptEvents = 1_000_000
	eventTime  = time.Hour
	// expireEvery is how often the janitor checks uploads, tombstones and events.
	expireEvery = time.Minute
	// uploadTime is how long an upload may be idle. tombTime is how long the tombstone with a
	// deleted agent's counters is kept. Both are in cluster time.
	uploadTime = 10 * time.Minute
	tombTime   = 30 * 24 * time.Hour
	// graveTime is how long a deleted agent can be restored, unless the disks are full.
	graveTime = 7 * 24 * time.Hour
	// tombsAtOnce is the max number of tombstones or trashed agents that one command removes.
	tombsAtOnce = 256
	// sessionsAtOnce is the max number of sessions that one command removes.
	sessionsAtOnce = 256
)

// reclaim frees a bounded amount of the storage of deleted agents, and reports whether more may
// remain.
func (j *Janitor) reclaim(ctx context.Context) bool {
	agents, err := j.Garbage(reclaimAgents)
	if err != nil {
		j.term.Logger.Warn("looking for deleted versions failed", "error", err)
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
	if time.Since(j.trimmed) < expireEvery {
		return false
	}
	var before hawser.Revision
	err := j.view(func(v view) (err error) {
		before, err = v.EventsToTrim(keptEvents, j.term.Now().Add(-eventTime))
		return err
	})
	switch {
	case err != nil:
		j.term.Logger.Warn("looking for old events failed", "error", err)
	case before != 0:
		return j.submit(ctx, &fsm.TrimEvents{Before: before})
	default:
		j.trimmed = time.Now()
	}
	return false
}

// expire removes abandoned uploads, old trash, old tombstones and expired sessions. It scans all of
// them on each call, and reports whether more may remain.
func (j *Janitor) expire(ctx context.Context) bool {
	if time.Since(j.expired) < expireEvery {
		return false
	}
	now := j.term.Now()
	buried := now.Add(-graveTime)
	if j.Full != nil && j.Full() {
		buried = now
	}
	var uploads [][16]byte
	var graves, tombs []hawser.AgentID
	var sessions []inbox.SessionRef
	err := j.view(func(v view) error {
		listed, err := v.Uploads(hawser.MaxPage)
		for _, u := range listed {
			if now.Sub(u.TouchedAt) > uploadTime {
				uploads = append(uploads, u.ID)
			}
		}
		if err == nil {
			sessions, err = v.ExpiredSessions(now, hawser.MaxPage)
		}
		if err == nil {
			tombs, err = v.Tombs(now.Add(-tombTime), hawser.MaxPage)
		}
		if err == nil {
			graves, err = v.Graves(buried, hawser.MaxPage)
		}
		return err
	})
	if err != nil {
		j.term.Logger.Warn("looking for what is over failed", "error", err)
		return false
	}
	more := len(uploads) == hawser.MaxPage || len(tombs) == hawser.MaxPage || len(graves) == hawser.MaxPage || len(sessions) == hawser.MaxPage
	for chunk := range slices.Chunk(uploads, 1) { // each may have thousands of parts
		if !j.submit(ctx, &history.ExpireUploads{Uploads: chunk, Before: now.Add(-uploadTime).UnixNano()}) {
			return false
		}
	}
	for chunk := range slices.Chunk(graves, tombsAtOnce) {
		if !j.submit(ctx, &history.Bury{Agents: chunk, Before: buried.UnixNano()}) {
			return false
		}
	}
	for chunk := range slices.Chunk(tombs, tombsAtOnce) {
		if !j.submit(ctx, &history.PruneTombs{Agents: chunk, Before: now.Add(-tombTime).UnixNano()}) {
			return false
		}
	}
	for chunk := range slices.Chunk(sessions, sessionsAtOnce) {
		if !j.submit(ctx, &inbox.ExpireSessions{Sessions: chunk}) {
			return false
		}
	}
	if !more {
		j.expired = time.Now()
	}
	return more
}
