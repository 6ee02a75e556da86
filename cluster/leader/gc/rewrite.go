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
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
)

const (
	// maxRewriting limits the elements of a rewriteQueue, and maxGaps limits the numbers in each.
	maxRewriting = 50_000
	maxGaps      = 64
)

// gaps lists the last number of each range that retention has removed from an agent's history.
type gaps struct {
	agent hawser.AgentID
	ends  []uint64
}

// gapsOf returns the gaps that pruning the items leaves.
func gapsOf(items []history.Prunable) (list []gaps) {
	for _, item := range items {
		for ranges := range slices.Chunk(item.Ranges, maxGaps) {
			g := gaps{agent: item.Agent}
			for _, r := range ranges {
				g.ends = append(g.ends, r.To)
			}
			list = append(list, g)
		}
	}
	return list
}

// rewriteQueue holds the gaps after which a segment may contain unused bytes. It is safe for
// concurrent use.
type rewriteQueue struct {
	mu   sync.Mutex // guards list
	list []gaps
	// missed is set if a gap was dropped. A walk over whole histories then begins without a pause.
	missed atomic.Bool
}

func (q *rewriteQueue) push(list []gaps) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.list)+len(list) > maxRewriting {
		q.missed.Store(true)
		return
	}
	q.list = append(q.list, list...)
}

// take removes and returns the first n elements, or all if there are fewer.
func (q *rewriteQueue) take(n int) []gaps {
	q.mu.Lock()
	defer q.mu.Unlock()
	n = min(n, len(q.list))
	list := slices.Clone(q.list[:n])
	q.list = q.list[n:]
	if len(q.list) == 0 {
		q.list = nil
	}
	return list
}

func (q *rewriteQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.list)
}

// rewrite checks the segment after each queued gap. After a failure it queues the affected gaps again,
// behind the others.
func (j *Janitor) rewrite(ctx context.Context) outcome {
	for left := j.rewriting.len(); left > 0; left -= maxGroup {
		list := j.rewriting.take(maxGroup)
		if !j.rewriteGaps(ctx, list) {
			j.rewriting.push(list)
			return failed
		}
	}
	return finished
}

// rewriteGaps checks the segment after each gap, and reports whether all checks and rewrites succeeded.
// A gap that keeps failing does not block the others.
func (j *Janitor) rewriteGaps(ctx context.Context, list []gaps) bool {
	var batch rewriteBatch
	ok := true
	for _, g := range list {
		for _, end := range g.ends {
			if !j.rewriteFound(ctx, &batch, g.agent, func(v view) ([]history.Rewrite, error) { return v.RewritesAfter(g.agent, end) }) {
				ok = false
				break
			}
		}
	}
	return j.flush(ctx, &batch) && ok
}

// rewriteFound calls find for the candidates of one agent, and rewrites the segments in which that
// frees enough bytes. Small rewrites wait in batch. It reports whether it succeeded.
func (j *Janitor) rewriteFound(ctx context.Context, batch *rewriteBatch, id hawser.AgentID, find func(view) ([]history.Rewrite, error)) bool {
	if ctx.Err() != nil {
		return false
	}
	if batch.last == id && !j.flush(ctx, batch) { // find must see the agent's earlier rewrites
		return false
	}
	var found []history.Rewrite
	var idle time.Duration
	err := j.view(func(v view) (err error) {
		if v.Info().Importing {
			return nil
		}
		if found, err = find(v); err != nil || len(found) == 0 {
			return err
		}
		a, err := v.Agent(found[0].Agent)
		if err == nil && a.Version != nil {
			idle = j.term.Now().Sub(a.Version.CreatedAt)
		}
		return err
	})
	if err != nil {
		j.term.Logger.Warn("failed to scan for segments to rewrite", "error", err)
		return false
	}
	for _, r := range found {
		if shouldRewrite(r, r.Keyframe, idle) && !j.replace(ctx, batch, r, idle) {
			return false
		}
	}
	return ctx.Err() == nil
}

// replace builds the keyframe for r and adds it to batch, if the rewrite still pays off at the
// keyframe's actual size. It proposes a full batch. It reports whether the janitor should continue with the agent.
func (j *Janitor) replace(ctx context.Context, batch *rewriteBatch, r history.Rewrite, idle time.Duration) bool {
	end, err := j.beginBuild(ctx, r.Agent, r.Number)
	if err != nil {
		return errors.Is(err, hawser.ErrTooLarge) // a condition reports the lack of memory
	}
	defer end()
	content, parts, err := j.keyframe(r)
	if errors.Is(err, hawser.ErrVersionGone) || errors.Is(err, hawser.ErrNotFound) {
		return true // the version was removed in the meantime
	}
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
	c := &history.Replace{Segment: r.Segment, Position: r.Position, Stamp: r.Stamp, Content: content}
	batch.add(r.Agent, withAgent(c, r.Agent), size, r.Dead+r.Own-size)
	if batch.isFull() {
		return j.flush(ctx, batch)
	}
	return true
}

// beginBuild waits until the janitor may rebuild the given versions of an agent together. The caller must
// call end when it has dropped the states. The error matches hawser.ErrTooLarge if they do not fit into
// the node's memory.
func (j *Janitor) beginBuild(ctx context.Context, id hawser.AgentID, numbers ...uint64) (end func(), err error) {
	j.building.take()
	if j.Reserve == nil {
		return j.building.release, nil
	}
	release, err := j.Reserve(ctx, id, numbers...)
	if err != nil {
		j.building.release()
		return nil, err
	}
	return func() {
		release()
		j.building.release()
	}, nil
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
