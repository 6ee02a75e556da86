// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/snapshot"
)

// Export writes the current state as an archive. It writes only the records that some agent needs,
// so the result has the same contents as a full archive of that state.
func (r *Replay) Export(ctx context.Context, out io.Writer) error {
	h := r.header
	access, err := r.access()
	if err != nil {
		return err
	}
	h.Access, h.Extended = !access.IsZero(), false
	if !r.selection.isAll() {
		h.Namespace, h.Prefix, h.Position = r.selection.Namespace, r.selection.Prefix, snapshot.Position{}
	}
	w, err := snapshot.NewWriter(out, h)
	if err != nil {
		return err
	}
	if err := access.Each(w.Append); err != nil {
		return err
	}
	x := &exporter{Replay: r, w: w, next: map[uint64]uint32{}}
	steps := []func(context.Context) error{x.agents}
	if r.selection.isAll() {
		steps = []func(context.Context) error{x.policies, x.floorItems, x.agents, x.inboxes, x.sessions, x.journals, x.transactions, x.cuts}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return w.Close()
}

// access returns the tokens and rules, or none if only some agents are selected.
func (r *Replay) access() (access snapshot.Access, err error) {
	value, _, err := r.store.db.Get(AccessKey())
	if err != nil || !r.selection.isAll() {
		return access, err
	}
	items, err := parseItems[snapshot.Item](value)
	for _, item := range items {
		if _, err := access.Add(item); err != nil {
			return access, err
		}
	}
	return access, err
}

// exporter holds the state of one call of [Replay.Export].
type exporter struct {
	*Replay
	w *snapshot.Writer
	// next has an entry for each segment that several agents use. The entry is the position of the
	// segment's first keyframe or delta that is not written to the archive yet.
	next map[uint64]uint32
}

// copyKind writes the items of all keys of one kind.
func (x *exporter) copyKind(ctx context.Context, kind byte) error {
	return eachOfKind(ctx, &x.store, kind, x.w.Append)
}

func (x *exporter) policies(ctx context.Context) error { return x.copyKind(ctx, kindPolicy) }

// floorItems writes each namespace's Floor item, which holds the version number and epoch at which
// new agents start. It first raises these values above those of the purged agents.
func (x *exporter) floorItems(ctx context.Context) error {
	if len(x.purged) > 0 {
		if err := eachOfKind(ctx, &x.store, kindAgent, func(a *snapshot.Agent) error {
			if x.isPurged(a.ID) {
				x.raiseFloor(snapshot.Floor{Namespace: a.ID.Namespace, Number: a.Head, Epoch: a.Epoch})
			}
			return nil
		}); err != nil {
			return err
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(x.floors)) {
		if err := x.w.Append(new(x.floors[namespace])); err != nil {
			return err
		}
	}
	return nil
}

func (x *exporter) agents(ctx context.Context) error {
	return eachOfKind(ctx, &x.store, kindAgent, func(a *snapshot.Agent) error {
		if !x.selection.contains(a.ID) || x.isPurged(a.ID) {
			return nil
		}
		if err := x.agent(ctx, a); err != nil {
			return fmt.Errorf("agent %q: %w", a.ID, err)
		}
		return nil
	})
}

// agent writes an agent to the archive. It then writes the keyframes and deltas that the agent
// needs, except those already written for another agent, and then the agent's versions.
func (x *exporter) agent(ctx context.Context, a *snapshot.Agent) error {
	if err := x.w.Append(a); err != nil || a.Live == 0 {
		return err
	}
	lower, upper := VersionKey(a.ID, a.Floor+1), append(VersionKey(a.ID, a.Head), 0)
	needs := map[uint64]*segmentNeed{}
	if err := each(ctx, &x.store, lower, upper, func(v *snapshot.Version) error { return x.need(needs, v.Segment, v.Position) }); err != nil {
		return err
	}
	for _, segment := range slices.Sorted(maps.Keys(needs)) {
		if err := x.segment(needs[segment]); err != nil {
			return err
		}
	}
	return each(ctx, &x.store, lower, upper, x.w.Append)
}

// segmentNeed is a segment that an agent needs. The field last is the position of the last keyframe
// or delta that the agent needs from it.
type segmentNeed struct {
	*snapshot.Segment
	last uint32
}

// need adds to needs the keyframe or delta at the given position, and all those that it is based
// on. It skips any that are already written to the archive.
func (x *exporter) need(needs map[uint64]*segmentNeed, segment uint64, position uint32) error {
	for segment != 0 {
		if n := needs[segment]; n != nil {
			n.last = max(n.last, position)
			return nil
		}
		if position < x.next[segment] {
			return nil
		}
		g, ok, err := get[*snapshot.Segment](&x.store, SegmentKey(segment))
		if err != nil {
			return err
		}
		if !ok || g.ID != segment {
			return corrupt("segment %d is in no file of the chain", segment)
		}
		needs[segment] = &segmentNeed{g, position}
		segment, position = g.Parent, g.ParentPosition
	}
	return nil
}

func (x *exporter) segment(n *segmentNeed) error {
	from := max(n.First, x.next[n.ID])
	if n.Shared {
		x.next[n.ID] = n.last + 1
	}
	if err := x.w.Append(n.Segment); err != nil {
		return err
	}
	for position := from; position <= n.last; position++ {
		content, err := copyItem[*snapshot.Content](x, ContentKey(n.ID, position))
		for index := uint32(0); err == nil && index < content.Parts; index++ {
			_, err = copyItem[*snapshot.Part](x, PartKey(n.ID, position, index))
		}
		if err != nil {
			return fmt.Errorf("content %d of segment %d: %w", position, n.ID, err)
		}
	}
	return nil
}

// copyItem writes and returns the item at key, which must exist.
func copyItem[T snapshot.Item](x *exporter, key Key) (T, error) {
	item, ok, err := get[T](&x.store, key)
	if err != nil {
		return item, err
	}
	if !ok {
		return item, corrupt("it is in no file of the chain")
	}
	return item, x.w.Append(item)
}
