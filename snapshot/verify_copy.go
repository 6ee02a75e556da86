// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
)

// VerifyCopy is like [Archive.Verify] for an archive that [Archive.Without] has made from original.
// It checks all checksums, the structure and the totals. Instead of rebuilding every version, it
// compares each agent's items with the original's, byte for byte. It rebuilds a version only if that
// comparison does not cover all the contents that the version needs. Report.Bytes counts only the
// rebuilt versions.
//
// If the report shows no fault, then each version that can be restored from the original can be
// restored from the copy, provided that the copy contains its agent.
func (a *Archive) VerifyCopy(ctx context.Context, original *Archive, progress func(done, total int64)) (*Report, error) {
	x := a.newVerification(ctx, progress)
	x.total += a.trailer.table
	changed, err := x.changedAgents(original)
	if isFailure(err) {
		return nil, err
	}
	if err == nil { // otherwise one of the files is damaged, and a full verification shows whether it is the copy
		x.changed = changed
	}
	return x.run(1)
}

// changedAgents returns the agents whose items differ from those in original. The map is not nil.
func (x *verification) changedAgents(original *Archive) (map[hawser.AgentID]bool, error) {
	changed := map[hawser.AgentID]bool{}
	next, stop := iter.Pull2(original.Agents("", ""))
	defer stop()
	for e, err := range x.archive.Agents("", "") {
		if err != nil {
			return nil, err
		}
		was, err := seekAgent(next, e.ID)
		if err != nil {
			return nil, err
		}
		isSame, err := sameItems(x.archive.scan(frameAgent, e.offset, e.offset+e.length), original.scan(frameAgent, was.offset, was.offset+was.length))
		if err != nil {
			return nil, err
		}
		// An agent that has lost its lenders may lack contents.
		if !isSame || (len(e.needs) == 0 && len(was.needs) > 0) {
			changed[e.ID] = true
		}
		if err := x.advance(e.length); err != nil {
			return nil, err
		}
	}
	return changed, nil
}

// seekAgent calls next until it returns the entry of the agent id.
func seekAgent(next func() (Entry, error, bool), id hawser.AgentID) (Entry, error) {
	for {
		e, err, ok := next()
		if !ok {
			return Entry{}, corruptItem("the original has no agent %q", id.String())
		}
		if err != nil || e.ID == id {
			return e, err
		}
	}
}

// sameItems reports whether two scanners return the same encoded items.
func sameItems(a, b *scanner) (bool, error) {
	for {
		x, _, errA := a.nextEncoded()
		if errA != nil && !errors.Is(errA, errEnd) {
			return false, errA
		}
		y, _, errB := b.nextEncoded()
		if errB != nil && !errors.Is(errB, errEnd) {
			return false, errB
		}
		if errA != nil || errB != nil {
			return errA != nil && errB != nil, nil
		}
		if !bytes.Equal(x, y) {
			return false, nil
		}
	}
}

// isProven reports whether a version of a copy needs no rebuild. That holds if the agent's items equal
// the original's, and the version depends only on those items and on a version that was rebuilt.
// rebuilt holds the contents of the agent's rebuilt versions, and isProven adds to it.
func (x *verification) isProven(h *History, version *Version, rebuilt map[itemPos]bool) bool {
	if x.changed == nil || x.changed[h.entry.ID] || version.State == hawser.VersionBad {
		return false
	}
	if len(h.entry.needs) == 0 {
		_, exists := h.find(version.Segment, version.Position)
		return exists
	}
	path, err := h.path(version.Segment, version.Position)
	if err != nil {
		return false
	}
	for _, link := range slices.Backward(path) {
		if rebuilt[link.pos] {
			return true
		}
		isOwn := link.pos.frame() >= h.entry.offset
		if !isOwn {
			rebuilt[path[len(path)-1].pos] = true // the caller rebuilds the version, and reports a failure
			return false
		}
	}
	return true
}
