// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/versiontime"
	"github.com/hawserdb/hawser/snapshot"
)

// versionIndex locates the versions of a live agent. It takes 16 bytes per version.
type versionIndex struct {
	view    View
	entry   snapshot.Entry
	created time.Time
	// numbers ascends, and locations has the same order.
	numbers   []uint64
	locations []snapshot.Location
}

func (v View) indexVersions(ctx context.Context, id hawser.AgentID) (*versionIndex, error) {
	e, err := v.entry(id)
	if err != nil {
		return nil, err
	}
	if e.Live == 0 {
		return nil, notFound("agent", id.String(), "was deleted before the archive was created")
	}
	x := &versionIndex{view: v, entry: e}
	return x, v.each(ctx, e.Range(), func(found snapshot.Located) error {
		switch item := found.Item.(type) {
		case *snapshot.Agent:
			x.created = table.Unix(item.Created)
		case *snapshot.Version:
			x.numbers = append(x.numbers, item.Number)
			x.locations = append(x.locations, found.From)
		}
		return nil
	})
}

// read returns the version at position i of the index.
func (x *versionIndex) read(ctx context.Context, i int) (snapshot.Version, error) {
	item, err := itemAt[*snapshot.Version](ctx, x.view, x.locations[i])
	if err != nil {
		return snapshot.Version{}, err
	}
	item.Agent = x.entry.ID
	return *item, nil
}

// find returns the version with a number, or the head for 0.
func (x *versionIndex) find(ctx context.Context, number uint64) (snapshot.Version, error) {
	ref := hawser.VersionRef{Agent: x.entry.ID, Number: cmp.Or(number, x.entry.Live)}
	i, ok := slices.BinarySearch(x.numbers, ref.Number)
	if !ok {
		return snapshot.Version{}, notFound("version", ref.String(), "the version is not in this archive")
	}
	return x.read(ctx, i)
}

// Versions lists the versions of an agent, newest first.
func (v View) Versions(ctx context.Context, id hawser.AgentID) iter.Seq2[hawser.Version, error] {
	return sequence(func(emit func(hawser.Version, error) error) error {
		x, err := v.indexVersions(ctx, id)
		if err != nil {
			return err
		}
		for i := range slices.Backward(x.numbers) {
			item, err := x.read(ctx, i)
			if err := emit(item.Version, err); err != nil {
				return err
			}
		}
		return nil
	})
}

// Version describes one version. The number 0 means the head.
func (v View) Version(ctx context.Context, ref hawser.VersionRef) (hawser.Version, error) {
	x, err := v.indexVersions(ctx, ref.Agent)
	if err != nil {
		return hawser.Version{}, err
	}
	item, err := x.find(ctx, ref.Number)
	return item.Version, err
}

// VersionAt describes the version that an agent had at a time. See [versiontime.History.Find] for its errors.
func (v View) VersionAt(ctx context.Context, id hawser.AgentID, at time.Time) (hawser.Version, error) {
	x, err := v.indexVersions(ctx, id)
	if err != nil {
		return hawser.Version{}, err
	}
	head, err := x.find(ctx, 0)
	if err != nil {
		return hawser.Version{}, err
	}
	upTo := func(number uint64) (hawser.Version, error) {
		count, _ := slices.BinarySearch(x.numbers, number+1)
		if count == 0 {
			return hawser.Version{}, nil
		}
		item, err := x.read(ctx, count-1)
		return item.Version, err
	}
	return versiontime.History{Agent: id, Created: x.created, Newest: head.Version, UpTo: upTo}.Find(versiontime.Moment{Time: at})
}

// TimeRange returns the exact times of the archive's oldest and newest version, which its summary has only
// to the millisecond. It reads the whole agent table. With an error, it returns the times of the summary.
func (v View) TimeRange(ctx context.Context) (oldest, newest time.Time, _ error) {
	s := v.archive.Summary()
	for e, err := range v.archive.Agents("", "") {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return s.Oldest, s.Newest, err
		}
		isAtEnd := e.Oldest.Equal(s.Oldest) || e.Newest.Equal(s.Newest)
		if e.Versions == 0 || !isAtEnd {
			continue
		}
		exact, err := v.archive.ExactTimes(e)
		if err != nil {
			return s.Oldest, s.Newest, err
		}
		if oldest.IsZero() || exact.Oldest.Before(oldest) {
			oldest = exact.Oldest
		}
		if exact.Newest.After(newest) {
			newest = exact.Newest
		}
	}
	return oldest, newest, nil
}
