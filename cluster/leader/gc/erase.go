// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
)

// eraseInterval is the interval at which the janitor scans for the contents of versions that a user
// removed.
const eraseInterval = 10 * time.Second

// maxStuck is the max number of runs that the janitor remembers as impossible to erase. A run is a
// sequence of consecutive keyframes or deltas that belong to removed versions.
const maxStuck = 1000

// eraseScan is the state of one scan for removed versions.
type eraseScan struct {
	// ended is when the previous scan ended. after is the cursor of the current scan.
	ended time.Time
	after table.Place
	// freed is set if the scan has erased a sequence of removed versions, which may make other such
	// sequences erasable.
	freed bool
	// skipped is set if an erasure of the scan has failed.
	skipped bool
	// stuck holds, by segment, the runs of removed versions that cannot be erased. Erasing a run
	// replaces it with one delta, and for these runs that delta would be too large, or the
	// states would not fit into the node's memory.
	stuck map[uint64]history.Erasure
}

// erase frees the stored bytes of versions that a user removed explicitly, even if that frees
// little space.
func (j *Janitor) erase(ctx context.Context) outcome {
	scan := &j.erasing
	if scan.after == (table.Place{}) && !scan.freed && time.Since(scan.ended) < eraseInterval {
		return notDue
	}
	if scan.after == (table.Place{}) {
		scan.freed, scan.skipped = false, false
	}
	var list []history.Erasure
	err := j.view(func(v view) (err error) {
		list, scan.after, err = v.Erasures(scan.after)
		return err
	})
	if err != nil {
		j.term.Logger.Warn("failed to scan for removed versions to erase", "error", err)
		scan.after, scan.freed, scan.ended = table.Place{}, false, time.Now()
		return failed
	}
	for _, e := range list {
		if scan.stuck[e.Segment] == e {
			continue
		}
		freed, err := j.eraseRun(ctx, e)
		if ctx.Err() != nil {
			return failed
		}
		switch {
		case errors.Is(err, hawser.ErrTooLarge):
			scan.markStuck(e)
			j.term.Logger.Info("removed versions cannot be erased until the earlier versions are removed", "agent", e.Agent, "before", e.Next, "error", err)
		case err != nil: // the scrubber handles versions that cannot be rebuilt
			scan.skipped = true
			j.term.Logger.Warn("failed to erase a removed version; retrying", "agent", e.Agent, "before", e.Next, "error", err)
		}
		scan.freed = scan.freed || freed
	}
	if scan.after == (table.Place{}) {
		scan.ended = time.Now()
	}
	if scan.freed || scan.after != (table.Place{}) {
		return unfinished
	}
	return finished.orFailed(!scan.skipped)
}

// markStuck records that the sequence of removed versions in e cannot be erased, so that scans skip
// the sequence until it changes.
func (l *eraseScan) markStuck(e history.Erasure) {
	if len(l.stuck) >= maxStuck || l.stuck == nil {
		l.stuck = make(map[uint64]history.Erasure)
	}
	l.stuck[e.Segment] = e
}

// eraseRun frees the bytes of one run of consecutive removed versions, unless their segment has
// changed in the meantime.
func (j *Janitor) eraseRun(ctx context.Context, e history.Erasure) (freed bool, err error) {
	numbers := []uint64{e.Next}
	if e.Base != 0 {
		numbers = append(numbers, e.Base)
	}
	end, err := j.beginBuild(ctx, e.Agent, numbers...)
	if errors.Is(err, hawser.ErrTooLarge) { // a condition reports the lack of memory
		j.erasing.markStuck(e)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer end()
	c, staged, err := j.erasure(ctx, e)
	if err != nil {
		return false, err
	}
	if !staged {
		return false, errors.New("the upload of the replacement failed")
	}
	err = j.proposePaced(ctx, withAgent(c, e.Agent))[0].Err
	if errors.Is(err, hawser.ErrRefused) {
		return false, nil
	}
	return err == nil, err
}

// withAgent converts a Replace or Erase command c to the variant that also names the agent id.
func withAgent(c fsm.Command, id hawser.AgentID) fsm.Command {
	switch c := c.(type) {
	case *history.Replace:
		return &history.ReplaceFor{Agent: id, Replace: *c}
	case *history.Erase:
		return &history.EraseFor{Agent: id, Erase: *c}
	}
	return c
}

// erasure builds the command that frees the bytes of consecutive removed versions, by replacing
// them with one keyframe or delta. If that replacement is large, erasure first uploads it in parts.
func (j *Janitor) erasure(ctx context.Context, e history.Erasure) (c fsm.Command, staged bool, err error) {
	if e.Base == 0 {
		content, parts, err := j.keyframe(history.Rewrite{Agent: e.Agent, Number: e.Next})
		if err != nil {
			return nil, false, err
		}
		return &history.Replace{Segment: e.Segment, Position: e.To, Stamp: e.Stamp, Content: content}, j.stage(ctx, content.Upload, parts), nil
	}
	var erase *history.Erase
	var parts [][]byte
	if err := j.view(func(v view) (err error) {
		erase, parts, err = v.Erase(e)
		return err
	}); err != nil {
		return nil, false, err
	}
	if len(parts) > 0 {
		_, _ = rand.Read(erase.Content.Upload[:]) // documented never to fail
	}
	return erase, j.stage(ctx, erase.Content.Upload, parts), nil
}
