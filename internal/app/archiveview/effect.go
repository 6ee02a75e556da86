// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// Effects lists the effects of an agent, including the inherited ones, sorted by ID and without results.
// It keeps that list in memory.
func (v View) Effects(ctx context.Context, agent hawser.AgentID) iter.Seq2[hawser.Effect, error] {
	return sequence(func(emit func(hawser.Effect, error) error) error {
		visible, err := v.effects(ctx, agent, "")
		sorted := slices.SortedFunc(maps.Values(visible), func(a, b *snapshot.Effect) int { return strings.Compare(a.ID, b.ID) })
		for i := 0; err == nil && i < len(sorted); i++ {
			err = emit(sorted[i].Effect, nil)
		}
		return err
	})
}

// Effect describes an effect of an agent, with its result.
func (v View) Effect(ctx context.Context, agent hawser.AgentID, id string) (hawser.Effect, error) {
	visible, err := v.effects(ctx, agent, id)
	if err != nil || visible[id] == nil {
		return hawser.Effect{}, cmp.Or(err, notFound("effect", id, "agent %q has no such effect in this archive", agent))
	}
	return visible[id].Effect, nil
}

// effects returns the effects that an agent sees, by ID. If only is not empty, it returns only the effect
// with that ID, with its result.
func (v View) effects(ctx context.Context, agent hawser.AgentID, only string) (map[string]*snapshot.Effect, error) {
	if err := cmp.Or(v.checkWork("effects"), v.checkAgent(agent)); err != nil {
		return nil, err
	}
	visible, below := map[string]*snapshot.Effect{}, uint64(math.MaxUint64)
	j, items, err := v.findJournal(ctx, v.archive.WorkRange().To, func(j *snapshot.Journal) bool { return j.Owner == agent })
	for err == nil && j != nil {
		if err := eachOf(ctx, v, items, func(e *snapshot.Effect, _ snapshot.Range) error {
			if e.Sequence < below && (only == "" || e.ID == only) {
				e.Agent, e.Inherited = agent, j.Owner != agent
				addEffect(visible, e, only != "")
			}
			return nil
		}); err != nil || j.Parent == 0 {
			return visible, err
		}
		parent := j.Parent
		below = j.Position
		j, items, err = v.findJournal(ctx, items.From, func(j *snapshot.Journal) bool { return j.Number == parent })
		if err == nil && j == nil {
			err = hawser.Errorf(hawser.CodeCorrupt, "archive", "", "journal %d, from which agent %q inherits, is missing", parent, agent)
		}
	}
	return visible, err
}

// addEffect adds an effect or the next piece of its result, unless a nearer journal has the same ID.
func addEffect(visible map[string]*snapshot.Effect, e *snapshot.Effect, withResult bool) {
	piece, first := e.Result, visible[e.ID]
	if first == nil {
		first, visible[e.ID] = e, e
		first.Result, first.ResultSize = nil, 0
		first.ResultGone = string(piece) == hawser.EffectResultNotKept
	}
	if first.Journal != e.Journal || first.ResultGone {
		return
	}
	first.ResultSize += int64(len(piece))
	if withResult {
		first.Result = append(first.Result, piece...)
	}
}

// findJournal returns the first wanted journal before the location end, and the range of the journal with
// its effects. The journal is nil if there is none.
func (v View) findJournal(ctx context.Context, end snapshot.Location, isWanted func(*snapshot.Journal) bool) (j *snapshot.Journal, items snapshot.Range, err error) {
	err = v.eachWork(ctx, func(found snapshot.Located) error {
		_, isEffect := found.Item.(*snapshot.Effect)
		if found.From >= end || j != nil && !isEffect {
			return errStop
		}
		if next, ok := found.Item.(*snapshot.Journal); ok && isWanted(next) {
			j, items.From = next, found.From
		}
		items.To = found.To
		return nil
	})
	return j, items, err
}
