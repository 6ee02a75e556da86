// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
)

// Without writes a copy of the archive to out. The copy omits the agents for which gone returns
// true, along with their versions, messages and effects. It has the same revision as the original.
// It keeps the contents and inherited effects that forks of the omitted agents need. Other agents
// and cuts may still refer to omitted agents by name. New agents in the same namespaces start above
// the omitted agents' version numbers.
//
// The archive must be intact. Any damage causes an error that matches hawser.ErrCorrupt, and the
// output is then not a valid archive. Without completes the output only if the items that it has
// kept and removed add up to the archive's summary. It needs the memory of one reader and one writer.
func (a *Archive) Without(ctx context.Context, out io.Writer, gone func(hawser.AgentID) bool) (Summary, error) {
	w, err := NewWriter(out, a.header)
	if err != nil {
		return Summary{}, err
	}
	r := &remover{
		a: a, w: w, gone: gone, floors: map[string]*Floor{}, inboxes: map[string]uint64{},
		borrowed: map[uint64][]run{}, next: map[uint64]uint32{}, source: &History{archive: a, cache: newCache()},
	}
	steps := []func(context.Context) error{r.plan, r.cluster, r.agents, r.work, r.finish}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return Summary{}, err
		}
	}
	return w.Summary(), nil
}

// remover copies an archive without some agents.
type remover struct {
	a       *Archive
	w       *Writer
	gone    func(hawser.AgentID) bool
	removed []span // the removed sections, in file order

	// floors maps each namespace to the version number above which its new agents start. inboxes
	// maps each namespace to the message number above which its new inboxes start.
	floors  map[string]*Floor
	inboxes map[string]uint64

	// borrowed indexes the contents that were stored with removed agents and that remaining agents
	// still need. next holds the first position of those contents that is not written yet. Both
	// maps are keyed by segment ID.
	borrowed map[uint64][]run
	next     map[uint64]uint32
	source   *History

	// read counts the items of the original, except for the sections of the removed agents. omitted
	// holds the totals of those agents, from the table.
	read    tally
	omitted Summary
}

// finish completes the output, unless items are missing from it.
func (r *remover) finish(context.Context) error {
	total := r.read.Summary
	total.merge(&r.omitted)
	// The removed sections are not read. The writer checks that each version has its contents.
	total.Segments, total.Contents = r.a.summary.Segments, r.a.summary.Contents
	if err := r.a.checkCounts(total); err != nil {
		return err
	}
	return r.w.Close()
}

// plan finds the agents to remove. It indexes the data of those removed agents that remaining
// agents depend on.
func (r *remover) plan(ctx context.Context) error {
	lenders := map[span]bool{}
	for e, err := range r.a.Agents("", "") {
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if r.gone(e.ID) {
			r.removed = append(r.removed, span{e.offset, e.length})
			r.omitted.add(&e)
			if err := r.raiseFloorAbove(e); err != nil {
				return err
			}
			continue
		}
		for _, s := range e.needs {
			for _, lender := range r.removedIn(s) {
				lenders[lender] = true
			}
		}
	}
	inOrder := func(a, b span) int { return cmp.Compare(a.offset, b.offset) }
	for _, s := range slices.SortedFunc(maps.Keys(lenders), inOrder) {
		var damage error
		index, err := r.source.index(s, false, func(_ int64, err error) { damage = errors.Join(damage, err) })
		if err = errors.Join(err, damage); err != nil {
			return err
		}
		for _, run := range index.runs {
			r.borrowed[run.segment] = append(r.borrowed[run.segment], run)
		}
	}
	return nil
}

// removedIn returns the removed sections that begin within s.
func (r *remover) removedIn(s span) []span {
	byOffset := func(section span, offset int64) int { return cmp.Compare(section.offset, offset) }
	from, _ := slices.BinarySearchFunc(r.removed, s.offset, byOffset)
	to, _ := slices.BinarySearchFunc(r.removed, s.end(), byOffset)
	return r.removed[from:to]
}

// raiseFloorAbove raises the namespace's Floor item, so that new agents start with higher version
// numbers than the removed agent e had.
func (r *remover) raiseFloorAbove(e Entry) error {
	item, p, err := r.a.scan(frameAgent, e.offset, e.offset+e.length).nextItem()
	if err != nil {
		return err
	}
	agent, ok := item.(*Agent)
	if !ok {
		return inFrame(p, corruptItem("a section begins with an unexpected %s", item.itemType()))
	}
	r.raise(r.a.header.FloorAbove(agent))
	return nil
}

func (r *remover) raise(to Floor) {
	floor := r.floors[to.Namespace]
	if floor == nil {
		floor = &Floor{Namespace: to.Namespace}
		r.floors[to.Namespace] = floor
	}
	floor.Number, floor.Epoch = max(floor.Number, to.Number), max(floor.Epoch, to.Epoch)
}

// cluster copies the archive items that belong to no agent. It writes no Floor items if the archive
// covers only a prefix.
func (r *remover) cluster(context.Context) error {
	s := r.a.scan(frameCluster, r.a.begin, r.a.trailer.agents)
	for {
		item, _, err := s.nextItem()
		if errors.Is(err, errEnd) {
			break
		}
		if err != nil {
			return err
		}
		r.read.addItem(item)
		if floor, ok := item.(*Floor); ok {
			r.raise(*floor)
		} else if err := r.w.Append(item); err != nil {
			return err
		}
	}
	if r.a.header.Prefix != "" {
		return nil
	}
	for _, namespace := range slices.Sorted(maps.Keys(r.floors)) {
		if err := r.w.Append(r.floors[namespace]); err != nil {
			return err
		}
	}
	return nil
}

func (r *remover) agents(ctx context.Context) error {
	for e, err := range r.a.Agents("", "") {
		if err == nil && len(r.removedIn(span{e.offset, e.length})) == 0 {
			err = r.agent(e)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// agent copies an agent's section. It inserts the contents that the agent needs from removed
// sections, unless an earlier agent has already written them.
func (r *remover) agent(e Entry) error {
	loans, err := r.neededContents(e)
	if err != nil {
		return err
	}
	segments := slices.Sorted(maps.Keys(loans))
	s := r.a.scan(frameAgent, e.offset, e.offset+e.length)
	for {
		encoded, _, err := s.nextEncoded()
		if errors.Is(err, errEnd) {
			return nil
		}
		if err == nil {
			err = r.read.addEncoded(encoded)
		}
		if err != nil {
			return err
		}
		if len(segments) == 0 {
			if err := r.copy(encoded); err != nil {
				return err
			}
			continue
		}
		item, err := ParseItem(encoded)
		if err != nil {
			return err
		}
		// Insert the segments that this agent needs from removed agents at the right place:
		// segments must be in ascending order of ID, and must precede the versions.
		own, isSegment := item.(*Segment)
		_, isVersion := item.(*Version)
		for len(segments) > 0 && (isVersion || isSegment && segments[0] < own.ID) {
			if err := r.copyBorrowed(segments[0], loans[segments[0]], true); err != nil {
				return err
			}
			segments = segments[1:]
		}
		if err := r.copy(encoded); err != nil {
			return err
		}
		if isSegment && len(segments) > 0 && segments[0] == own.ID { // the agent continues a removed agent's segment, so copy the earlier contents before its own
			if err := r.copyBorrowed(own.ID, loans[own.ID], false); err != nil {
				return err
			}
			segments = segments[1:]
		}
	}
}

// copy writes one item of a section to the output.
func (r *remover) copy(encoded []byte) error {
	if len(r.borrowed) > 0 && itemType(encoded[0]) == typeContent {
		item, err := ParseItem(encoded)
		if err != nil {
			return err
		}
		if c, ok := item.(*Content); ok && r.borrowed[c.Segment] != nil {
			r.next[c.Segment] = c.Position + 1
		}
	}
	return r.w.AppendEncoded(encoded)
}

// neededContents returns, for each segment that was stored with a removed agent, the highest
// position that agent e needs from it.
func (r *remover) neededContents(e Entry) (map[uint64]uint32, error) {
	if !slices.ContainsFunc(e.needs, func(s span) bool { return len(r.removedIn(s)) > 0 }) {
		return nil, nil
	}
	loans, fresh := map[uint64]uint32{}, []uint64(nil)
	own := map[uint64]uint32{} // maps a segment ID to the first position that the agent stores itself
	need := func(segment uint64, position uint32) {
		from, here := own[segment]
		if here && position >= from || r.borrowed[segment] == nil || position < r.next[segment] {
			return
		}
		last, known := loans[segment]
		if !known {
			fresh = append(fresh, segment)
		}
		loans[segment] = max(last, position)
	}
	segment := &Segment{}
	for item, err := range r.a.Items(e) {
		if err != nil {
			return nil, err
		}
		switch item := item.(type) {
		case *Segment:
			segment = item
			need(item.Parent, item.ParentPosition)
		case *Content:
			if _, known := own[item.Segment]; known || !segment.Shared {
				continue
			}
			if item.Position > segment.First {
				need(item.Segment, item.Position-1)
			}
			own[item.Segment] = item.Position
		case *Version:
			need(item.Segment, item.Position)
		}
	}
	for ; len(fresh) > 0; fresh = fresh[1:] {
		lent := r.borrowed[fresh[0]][0]
		need(lent.parent, lent.parentPosition)
	}
	return loans, nil
}

// copyBorrowed copies the keyframes and deltas of a segment that were stored with removed agents,
// up to and including the position given by the parameter to. If begin is set, it first writes the
// Segment item.
func (r *remover) copyBorrowed(segment uint64, to uint32, begin bool) error {
	runs := r.borrowed[segment]
	if begin {
		first := runs[0]
		if err := r.w.Append(&Segment{ID: segment, Parent: first.parent, ParentPosition: first.parentPosition, First: first.first, Shared: true}); err != nil {
			return err
		}
	}
	next := max(r.next[segment], runs[0].first)
	for _, run := range runs {
		end := run.from + uint32(len(run.contents)) //nolint:gosec // positions are at most maxPosition
		if next < run.from || next >= end || next > to {
			continue
		}
		if err := r.contents(run, next, min(to+1, end)); err != nil {
			return err
		}
		next = r.next[segment]
	}
	if next != to+1 {
		return corruptItem("content %d of segment %d is missing", next, segment)
	}
	return nil
}

// contents copies the keyframes and deltas at positions [from, to) of run to the output archive,
// including their parts.
func (r *remover) contents(run run, from, to uint32) error {
	s, err := r.source.open(chainLink{run.segment, from, run.contents[from-run.from], run.end})
	if err != nil {
		return err
	}
	for {
		encoded, _, err := s.nextEncoded()
		if errors.Is(err, errEnd) {
			return nil
		}
		if err != nil {
			return err
		}
		isContent := itemType(encoded[0]) == typeContent
		if isContent && from == to || !isContent && itemType(encoded[0]) != typePart {
			return nil
		}
		if isContent {
			from++
		}
		if err := r.copy(encoded); err != nil {
			return err
		}
	}
}
