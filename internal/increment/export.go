// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"context"
	"io"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/snapshot"
)

// Export merges the increments with the full archive. It writes the current state to patch, as the
// difference from the full archive, and returns the closed writer whose method Open opens that state as an
// archive. The archive has only the items that some agent needs, so it has the same contents as a full
// archive of that state. It no longer needs the store. Export must be called at most once.
func (r *Replay) Export(ctx context.Context, patch io.Writer) (*snapshot.PatchWriter, error) {
	h := r.header
	access, err := r.access()
	if err != nil {
		return nil, err
	}
	h.Access, h.Extended = !access.IsZero(), false
	if !r.selection.isAll() {
		h.Namespace, h.Prefix, h.Position = r.selection.Namespace, r.selection.Prefix, snapshot.Position{}
	}
	x := &exporter{Replay: r, next: map[uint64]uint32{}}
	if x.w, err = snapshot.NewPatchWriter(patch, r.base.cursor, h); err != nil {
		return nil, err
	}
	if err := access.Each(x.w.Append); err != nil {
		return nil, err
	}
	steps := []func(context.Context) error{x.marker, x.findPurged, x.agents}
	if r.selection.isAll() {
		steps = []func(context.Context) error{
			x.marker, x.findPurged, x.policies, x.floorItems, x.agents, x.indexWork, x.inboxes, x.sessions, x.journals, x.transactions, x.cuts,
			x.kept, x.stepCommits, x.txnLogs, x.txnRollbacks, x.decisions,
			func(context.Context) error { return x.base.read.Check(x.base.Archive) },
		}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return x.w, x.w.Close()
}

// access returns the tokens and rules, or none if only some agents are selected.
func (r *Replay) access() (access snapshot.Access, err error) {
	value, isChanged, err := r.store.db.Get(AccessKey())
	if err != nil || !r.selection.isAll() {
		return access, err
	}
	if !isChanged {
		return r.base.Access()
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
	w *snapshot.PatchWriter
	// next has an entry for each segment that several agents use. The entry is the position of the
	// segment's first keyframe or delta that is not written to the archive yet.
	next map[uint64]uint32
	work workIndex
}

// marker writes the marker of the full archive, which no increment changes.
func (x *exporter) marker(ctx context.Context) error {
	return x.base.each(ctx, x.base.ClusterRange(), func(found *snapshot.Located) error {
		if m, ok := found.Item.(*snapshot.TxnLogMarker); ok {
			return x.w.Append(m)
		}
		return nil
	})
}

// eachEntry passes the keys and the entries of the selected agents of the full archive to yield. The keys
// have the given kind.
func (x *exporter) eachEntry(kind byte, yield func(Key, *snapshot.Entry) error) error {
	for e, err := range x.base.Agents(x.selection.Namespace, x.selection.Prefix) {
		if err == nil {
			err = yield(nameKey(kind, e.ID.Namespace, e.ID.Name), &e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findPurged finds the agents that increments continue although a purge has removed them from the full
// archive.
func (x *exporter) findPurged(ctx context.Context) error {
	return merge(ctx, &x.store, Key{kindContinued}, Key{kindContinued + 1},
		func(yield func(Key, *snapshot.Entry) error) error { return x.eachEntry(kindContinued, yield) },
		func(old *snapshot.Entry, key []byte) error {
			if old == nil {
				x.purged[string(key)] = true
			}
			return nil
		})
}

// policies writes the retention policies. It also reads the floors of the full archive.
func (x *exporter) policies(ctx context.Context) error {
	if err := x.base.each(ctx, x.base.ClusterRange(), func(found *snapshot.Located) error {
		switch item := found.Item.(type) {
		case *snapshot.Floor:
			x.raiseFloor(*item)
		case *snapshot.Policy, *snapshot.Token, *snapshot.Rule, *snapshot.Enforcement, *snapshot.TxnLogMarker:
		default:
			return errUnexpected(item)
		}
		x.base.read.Add(found.Item)
		return nil
	}); err != nil {
		return err
	}
	return copyKind[*snapshot.Policy](ctx, x, x.base.ClusterRange(), kindPolicy)
}

func errUnexpected(item snapshot.Item) error {
	return corrupt("the full archive contains an unexpected %T", item)
}

// floorItems writes each namespace's Floor item, which holds the version number and epoch at which
// new agents start. It first raises these values above those of the purged agents.
func (x *exporter) floorItems(ctx context.Context) error {
	if len(x.purged) > 0 {
		if err := merge(ctx, &x.store, Key{kindAgent}, Key{kindAgent + 1},
			func(yield func(Key, *snapshot.Entry) error) error { return x.eachEntry(kindAgent, yield) },
			func(old *snapshot.Entry, value []byte) error {
				if value == nil && !x.isPurged(old.ID) {
					return nil
				}
				a, err := x.agentItem(old, value)
				if err == nil && x.isPurged(a.item.ID) {
					x.raiseFloor(x.header.FloorAbove(a.item))
				}
				return err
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
