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

// reclaim frees a bounded amount of the storage of deleted agents.
func (j *Janitor) reclaim(ctx context.Context) outcome {
	agents, err := j.Garbage(reclaimAgents)
	if err != nil {
		j.term.Logger.Warn("failed to scan for deleted versions", "error", err)
		return failed
	}
	if len(agents) == 0 {
		return finished
	}
	commands := make([]fsm.Command, len(agents))
	for i, agent := range agents {
		commands[i] = &history.Reclaim{Agent: agent, Limit: uint32(reclaimRecords / len(agents))} //nolint:gosec // at most reclaimRecords
	}
	_, ok := j.submitAll(ctx, commands)
	return unfinished.orFailed(ok)
}

// trim removes one batch of events that are past their retention.
// A busy cluster produces many batches per minute.
func (j *Janitor) trim(ctx context.Context) outcome {
	if time.Since(j.trimmed) < expireInterval {
		return notDue
	}
	var before hawser.Revision
	err := j.view(func(v view) (err error) {
		before, err = v.EventsToTrim(retainedEvents, j.term.Now().Add(-eventTTL))
		return err
	})
	switch {
	case err != nil:
		j.term.Logger.Warn("failed to scan for old events", "error", err)
		return failed
	case before != 0:
		return unfinished.orFailed(j.submit(ctx, &fsm.TrimEvents{Before: before}))
	}
	j.trimmed = time.Now()
	return finished
}

// expiryTimes holds the time of the next scan for each element of expiryScans.
type expiryTimes map[int]time.Time

// expiryScans lists the kinds of records that expire.
var expiryScans = [...]struct {
	// find returns the commands that remove a page of expired records, and the number of records.
	find func(j *Janitor, v view, now time.Time) ([]fsm.Command, int, error)
	// maxInterval limits the interval between two scans, which grows with the time that they take.
	maxInterval time.Duration
}{
	{(*Janitor).expiredUploads, expireInterval},
	{(*Janitor).expiredTrash, expireInterval},
	{(*Janitor).expiredTombstones, maxIdleInterval},
	{(*Janitor).expiredSessions, expireInterval},
}

// expire ends an expired pause of retention, and removes one page of each kind of expired records.
// A failure with one kind does not affect the other kinds.
func (j *Janitor) expire(ctx context.Context) outcome {
	j.resumeRetention(ctx)
	result, ok := finished, true
	for kind := range expiryScans {
		page := j.expirePage(ctx, kind)
		ok = ok && page != failed
		if page == unfinished {
			result = unfinished
		}
	}
	return result.orFailed(ok)
}

// expirePage removes one page of the records that expiryScans[kind] finds.
func (j *Janitor) expirePage(ctx context.Context, kind int) outcome {
	start := time.Now()
	if start.Before(j.expiring[kind]) {
		return notDue
	}
	var commands []fsm.Command
	var found int
	err := j.view(func(v view) (err error) {
		if !v.Info().Importing {
			commands, found, err = expiryScans[kind].find(j, v, j.term.Now())
		}
		return err
	})
	if err != nil {
		j.term.Logger.Warn("failed to scan for expired records", "error", err)
		return failed
	}
	interval := min(max(idleScanFactor*time.Since(start), expireInterval), expiryScans[kind].maxInterval)
	for _, c := range commands {
		if !j.submit(ctx, c) {
			return failed
		}
	}
	if found == hawser.MaxPage {
		return unfinished
	}
	j.expiring[kind] = time.Now().Add(interval)
	return finished
}

// expiredUploads uses one command per upload, because each may have thousands of parts.
func (*Janitor) expiredUploads(v view, now time.Time) (commands []fsm.Command, found int, err error) {
	uploads, err := v.Uploads(hawser.MaxPage)
	for _, u := range uploads {
		if now.Sub(u.TouchedAt) > uploadTTL {
			commands = append(commands, &history.ExpireUploads{Uploads: [][16]byte{u.ID}, Before: now.Add(-uploadTTL).UnixNano()})
		}
	}
	return commands, len(commands), err
}

// expiredTrash finds all of the trash if the disks are full, even while retention is paused.
func (j *Janitor) expiredTrash(v view, now time.Time) (commands []fsm.Command, found int, err error) {
	cutoff := now.Add(-trashTTL)
	if j.Full != nil && j.Full() {
		cutoff = now
	} else if isPaused(v) {
		return nil, 0, nil
	}
	agents, err := v.Trashed(cutoff, hawser.MaxPage)
	for chunk := range slices.Chunk(agents, tombstoneBatchSize) {
		commands = append(commands, &history.EmptyTrash{Agents: chunk, Before: cutoff.UnixNano()})
	}
	return commands, len(agents), err
}

func (*Janitor) expiredTombstones(v view, now time.Time) (commands []fsm.Command, found int, err error) {
	if isPaused(v) {
		return nil, 0, nil
	}
	cutoff := now.Add(-tombstoneTTL)
	agents, err := v.Tombstones(cutoff, hawser.MaxPage)
	for chunk := range slices.Chunk(agents, tombstoneBatchSize) {
		commands = append(commands, &history.PruneTombstones{Agents: chunk, Before: cutoff.UnixNano()})
	}
	return commands, len(agents), err
}

func (*Janitor) expiredSessions(v view, now time.Time) (commands []fsm.Command, found int, err error) {
	sessions, err := v.ExpiredSessions(now, hawser.MaxPage)
	for chunk := range slices.Chunk(sessions, sessionBatchSize) {
		commands = append(commands, &inbox.ExpireSessions{Sessions: chunk})
	}
	return commands, len(sessions), err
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
	// skipped is set if a proposal of the scan has failed.
	skipped bool
}

// expireAgents scans the next agents, and deletes those that have expired.
func (j *Janitor) expireAgents(ctx context.Context) outcome {
	scan := &j.idle
	start := time.Now()
	var list []history.Expire
	var more bool
	err := j.view(func(v view) (err error) {
		if isPaused(v) {
			return errPaused
		}
		if !scan.running {
			if v.RetentionStamp() == j.expirable.stamp && time.Since(scan.ended) < j.expirable.interval(v.Info().Revision) {
				return errNotDue
			}
			if err := j.expirable.begin(v, j.term.Now()); err != nil {
				return err
			}
		}
		list, more, err = j.expirable.next(v, j.term.Now())
		return err
	})
	switch {
	case errors.Is(err, errPaused):
		return finished
	case errors.Is(err, errNotDue):
		return notDue
	case err != nil:
		scan.skipped = true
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
			} else if !errors.Is(res.Err, hawser.ErrRefused) {
				scan.skipped = true
			}
		}
		if ctx.Err() != nil {
			return failed
		}
	}
	if scan.running = err == nil && more; !scan.running {
		if scan.deleted > 0 {
			j.term.Logger.Info("agents expired", "agents", scan.deleted)
		}
		result := finished.orFailed(!scan.skipped)
		*scan = idleScan{ended: time.Now()}
		return result
	}
	async.Sleep(ctx, pauseFactor*time.Since(start))
	return unfinished
}
