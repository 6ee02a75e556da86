// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/codec/record"
)

const (
	// maxRewriting limits the queue of agents whose segments are checked for unused bytes. If the
	// queue is full, the periodic walk over all agents finds the remaining agents.
	maxRewriting = 10_000
	// walkAgents is the number of agents that the janitor's background scan over all agents visits
	// per step, and walkPause is the time between two steps. A large step costs less per agent.
	walkAgents = 200
	walkPause  = 10 * time.Second
	// walkInterval is the time from the end of one background scan over all agents to the start of
	// the next.
	walkInterval = 10 * time.Minute
)

// queueRewrite schedules a check of whether rewriting the segments of an agent that is being pruned
// would free enough space.
func (j *Janitor) queueRewrite(id hawser.AgentID) {
	if n := len(j.rewriting); n < maxRewriting && (n == 0 || j.rewriting[n-1] != id) {
		j.rewriting = append(j.rewriting, id)
	}
}

// walk continues the background scan over all agents. It queues the next agents for a check of
// their unused space, and reports whether there were any.
func (j *Janitor) walk(agents int) bool {
	pause := walkPause
	if j.walked.IsZero() {
		pause = walkInterval
	}
	if !j.walkedAt.IsZero() && time.Since(j.walkedAt) < pause {
		return false
	}
	var ids []hawser.AgentID
	err := j.view(func(v view) (err error) {
		ids, err = v.AgentsAfter(j.walked, agents)
		return err
	})
	if err != nil {
		j.term.Logger.Warn("failed to scan the agents", "error", err)
		return false
	}
	if len(ids) == 0 {
		j.walked, j.walkedAt = hawser.AgentID{}, time.Now()
		return false
	}
	j.walked, j.walkedAt = ids[len(ids)-1], time.Now()
	j.rewriting = append(j.rewriting, ids...)
	return true
}

// rewrite takes the next agent from the queue, and rewrites those of its segments in which that
// frees enough bytes. It postpones an agent whose versions are still being pruned. It reports
// whether more agents may be queued.
func (j *Janitor) rewrite(ctx context.Context) bool {
	due := func(id hawser.AgentID) bool {
		return slices.ContainsFunc(j.pass.due, func(p history.Prunable) bool { return p.Agent == id })
	}
	switch {
	case len(j.rewriting) == 0:
		return false
	case due(j.rewriting[0]):
		return true // retry after the agent has been pruned
	}
	id := j.rewriting[0]
	j.rewriting = j.rewriting[1:]
	for before, more := uint64(0), true; more && ctx.Err() == nil; more = before != 0 {
		found, next, idle, err := j.rewriteCandidates(id, before)
		if err != nil {
			j.term.Logger.Warn("failed to scan for segments to rewrite", "agent", id, "error", err)
			return true
		}
		for _, r := range found {
			if shouldRewrite(r, r.Keyframe, idle) && !j.replace(ctx, r, idle) {
				return true
			}
		}
		before = next
	}
	return true
}

// rewriteCandidates returns one page of an agent's rewrite candidates, the cursor of the next page, and
// the time since the agent last saved.
func (j *Janitor) rewriteCandidates(id hawser.AgentID, before uint64) (found []history.Rewrite, next uint64, idle time.Duration, err error) {
	err = j.view(func(v view) error {
		var err error
		if found, next, err = v.Rewrites(id, before); err != nil || len(found) == 0 {
			return err
		}
		a, err := v.Agent(id)
		if errors.Is(err, hawser.ErrNotFound) || err == nil && a.Version == nil {
			found, next = nil, 0
			return nil
		}
		if err == nil {
			idle = j.term.Now().Sub(a.Version.CreatedAt)
		}
		return err
	})
	return found, next, idle, err
}

// replace builds the keyframe for r and proposes it, if the rewrite still pays off at the
// keyframe's actual size. It reports whether the janitor should continue with the agent.
func (j *Janitor) replace(ctx context.Context, r history.Rewrite, idle time.Duration) bool {
	content, parts, err := j.keyframe(r)
	if err != nil {
		// The scrubber handles versions that cannot be rebuilt.
		j.term.Logger.Warn("failed to build a keyframe", "agent", r.Agent, "version", r.Number, "error", err)
		return true
	}
	size := int64(len(content.Data))
	for _, part := range parts {
		size += int64(len(part))
	}
	if !shouldRewrite(r, size, idle) {
		return true
	}
	if len(parts) > 0 && !j.stage(ctx, content.Upload, parts) {
		return false
	}
	start := time.Now()
	err = j.propose(ctx, j.withAgent(&history.Replace{Segment: r.Segment, Position: r.Position, Stamp: r.Stamp, Content: content}, r.Agent)).Err
	if !async.Sleep(ctx, j.pace.observe(time.Since(start))) {
		return false
	}
	if err != nil { // usually the segment has changed in the meantime; a later check finds the segment again
		j.term.Logger.Debug("failed to rewrite a segment", "agent", r.Agent, "error", err)
		return hawser.CodeOf(err) == hawser.CodeRefused
	}
	j.counts.rewrites.Add(1)
	j.counts.freed.Add(r.Dead + r.Own - size)
	return true
}

// keyframe builds a keyframe of the version that r names, and verifies that the keyframe decodes to
// that version. A large keyframe is split into parts. The function holds at most two states in
// memory: two during the rebuild, and afterwards the state and its packed form.
func (j *Janitor) keyframe(r history.Rewrite) (content record.Content, parts [][]byte, err error) {
	var version hawser.Version
	var state []byte
	err = j.view(func(v view) (err error) {
		version, state, err = v.Materialise(r.Agent, r.Number)
		return err
	})
	if err != nil {
		return record.Content{}, nil, err
	}
	verifier, err := record.NewVerifier(record.Content{
		Kind: record.Keyframe, Encoding: record.PackEncoding(state), Size: uint64(len(state)),
	}, hawser.MaxStateSize)
	if err != nil {
		return record.Content{}, nil, err
	}
	defer verifier.Close()
	content, err = record.Pack(state, func(part []byte) error {
		parts = append(parts, bytes.Clone(part))
		_, err := verifier.Write(part)
		return err
	})
	if err == nil {
		err = verifier.Finish(content.CRC32C, version.SHA256)
	}
	if err != nil {
		return record.Content{}, nil, fmt.Errorf("the encoded keyframe does not decode to the original state: %w", errors.Join(err, hawser.ErrInternal))
	}
	if len(parts) == 1 {
		content.Data, content.Parts = parts[0], 0
		return content, nil, nil
	}
	_, _ = rand.Read(content.Upload[:]) // documented never to fail
	return content, parts, nil
}

// stage proposes the parts of a large keyframe or delta one by one, and reports whether all
// succeeded. An unfinished upload needs no cleanup, because it expires.
func (j *Janitor) stage(ctx context.Context, upload [16]byte, parts [][]byte) bool {
	for i, part := range parts {
		if !j.submit(ctx, &history.Part{Upload: upload, Index: uint32(i), CRC32C: record.Checksum(part), Data: part}) {
			return false
		}
	}
	return true
}

const (
	// minGain is the min number of bytes that a rewrite must free. It is roughly the cost of a log
	// entry and the records that the entry changes.
	minGain = 2 << 10
	// settledAfter is the idle time after which an agent's newest segment is assumed to have
	// stopped growing.
	settledAfter = 30 * time.Second
	// A segment that has stopped growing is rewritten if that frees at least 1/settledShare of its
	// size.
	settledShare = 16
)

// shouldRewrite reports whether it pays off to rewrite the segment r, which replaces the bytes of
// removed versions with a keyframe of the given stored size. idle is the time since the agent last
// saved.
//
// A segment that has stopped growing is rewritten at most once for the versions removed so far, so
// a small gain is enough. A growing segment would be rewritten repeatedly: an agent that saves
// forever and keeps its last ten versions loses one version with each save. In that case a rewrite
// must free as much as it writes. Each saved byte then costs at most one more byte in the log, and
// removed versions never occupy much more than one keyframe.
func shouldRewrite(r history.Rewrite, keyframe int64, idle time.Duration) bool {
	gain := r.Dead + r.Own - keyframe
	if gain < minGain {
		return false
	}
	if r.Grows && idle < settledAfter {
		return gain >= keyframe
	}
	return gain*settledShare >= r.Dead+r.Own+r.Rest
}
