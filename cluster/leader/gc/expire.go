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
	// reclaimAgents and reclaimRecords bound one entry: so many agents, and of
	// all together so many records.
	reclaimAgents  = 16
	reclaimRecords = 256
	// keptEvents and eventTime are how many events are kept, and how long.
	keptEvents = 1_000_000
	eventTime  = time.Hour
	// expireEvery is how often uploads, tombs and events are looked at.
	expireEvery = time.Minute
	// uploadTime is how long an upload may get no part, tombTime how long the
	// counters of a deleted agent are kept, of the cluster's time.
	uploadTime = 10 * time.Minute
	tombTime   = 30 * 24 * time.Hour
	// graveTime is how long a deleted agent can come back, unless the disks are full.
	graveTime = 7 * 24 * time.Hour
	// tombsAtOnce is how many tombs go in one command.
	tombsAtOnce = 256
	// sessionsAtOnce is how many sessions go in one command.
	sessionsAtOnce = 256
)

// reclaim frees a bounded amount of what deleted agents left behind, and
// reports whether there may be more.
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

// trim removes a part of the events that no watch needs any more, and reports whether others may be
// left. A busy cluster has many such parts each minute.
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

// expire removes uploads that were given up and counters of agents that were
// deleted long ago, and sessions that are over, and reports whether there may be
// more. It looks at all of them each time.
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
