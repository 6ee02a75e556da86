// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// inboxes writes each inbox after its messages. It then writes, for each namespace, the message
// number at which new inboxes start.
func (x *exporter) inboxes(ctx context.Context) error {
	if err := eachOfKind(ctx, &x.store, kindInbox, func(box *snapshot.Inbox) error {
		if x.isPurged(box.ID) {
			x.raiseInboxFloor(box)
			return nil
		}
		lower, upper := MessageKey(box.ID, 0), append(MessageKey(box.ID, math.MaxUint64), 0)
		discarded, ok, err := get[*snapshot.Inbox](&x.store, DiscardedKey(box.ID))
		if err != nil {
			return err
		}
		if ok {
			lower = append(MessageKey(box.ID, discarded.Last), 0)
		}
		if err := each(ctx, &x.store, lower, upper, x.w.Append); err != nil {
			return err
		}
		return x.w.Append(box)
	}); err != nil {
		return err
	}
	for _, namespace := range slices.Sorted(maps.Keys(x.inboxFloors)) {
		if err := x.w.Append(&snapshot.Inbox{ID: hawser.AgentID{Namespace: namespace}, Last: x.inboxFloors[namespace]}); err != nil {
			return err
		}
	}
	return nil
}

func (x *exporter) sessions(ctx context.Context) error { return x.copyKind(ctx, kindSession) }

func (x *exporter) cuts(ctx context.Context) error { return x.copyKind(ctx, kindCut) }

// transactions writes the current transactions, and then the remembered ones, oldest first.
func (x *exporter) transactions(ctx context.Context) error {
	if err := x.copyKind(ctx, kindTransaction); err != nil {
		return err
	}
	return copySorted(ctx, x, Key{kindPast}, Key{kindPast + 1}, func(t *snapshot.Transaction) (uint64, bool) { return t.DecidedAt, true })
}

// copySorted writes the records with keys in [lower, upper) to the archive. It sorts them in
// ascending order of the number that the function rank returns for each record's first item, and
// omits a record if rank returns false.
func copySorted[T snapshot.Item](ctx context.Context, x *exporter, lower, upper Key, rank func(T) (uint64, bool)) error {
	type ranked struct {
		rank uint64
		key  Key
	}
	var records []ranked
	if err := x.store.scan(ctx, lower, upper, func(key, value []byte) error {
		items, err := parseItems[T](value)
		if len(items) > 0 {
			if n, ok := rank(items[0]); ok {
				records = append(records, ranked{n, bytes.Clone(key)})
			}
		}
		return err
	}); err != nil {
		return err
	}
	slices.SortStableFunc(records, func(a, b ranked) int { return cmp.Compare(a.rank, b.rank) })
	for _, r := range records {
		value, _, err := x.store.db.Get(r.key)
		if err != nil {
			return err
		}
		items, err := parseItems[T](value)
		for i := 0; err == nil && i < len(items); i++ {
			err = x.w.Append(items[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maxJournalDepth limits the ancestors of a journal, so that a cycle in a damaged file ends.
const maxJournalDepth = 256

// parentJournal describes a journal that forks inherit from.
type parentJournal struct {
	// owner is the agent that the journal belongs to, or zero if that agent is deleted. In that
	// case the archive contains only the effects whose sequence numbers are less than the field
	// below.
	owner     hawser.AgentID
	below     uint64
	isWritten bool
}

// journals writes the journal of each agent, after the journals that it inherits from.
func (x *exporter) journals(ctx context.Context) error {
	parents := map[uint64]*parentJournal{}
	for _, pass := range []func(*snapshot.Journal) error{
		func(own *snapshot.Journal) error {
			line, err := x.ancestry(own.Number)
			for _, j := range line[:max(len(line)-1, 0)] {
				p := cmp.Or(parents[j.Parent], &parentJournal{})
				p.below, parents[j.Parent] = max(p.below, j.Position), p
			}
			return err
		},
		func(own *snapshot.Journal) error {
			if p := parents[own.Number]; p != nil {
				p.owner = own.Owner
			}
			return nil
		},
		func(own *snapshot.Journal) error { return x.journal(ctx, own, parents) },
	} {
		if err := eachOfKind(ctx, &x.store, kindOwner, func(own *snapshot.Journal) error {
			if x.isPurged(own.Owner) {
				return nil
			}
			return pass(own)
		}); err != nil {
			return err
		}
	}
	return nil
}

// ancestry returns a journal, followed by its parent and its further ancestors.
func (x *exporter) ancestry(number uint64) (line []*snapshot.Journal, err error) {
	for number != 0 {
		j, ok, err := get[*snapshot.Journal](&x.store, JournalKey(number))
		if err != nil {
			return nil, err
		}
		if !ok || j.Number != number || len(line) == maxJournalDepth {
			return nil, corrupt("journal %d is in no file of the chain, or has too many ancestors", number)
		}
		line, number = append(line, j), j.Parent
	}
	return line, nil
}

// journal writes an agent's effect journal and the journals that it inherits from. It skips
// journals that are already written.
func (x *exporter) journal(ctx context.Context, own *snapshot.Journal, parents map[uint64]*parentJournal) error {
	line, err := x.ancestry(own.Number)
	if err != nil {
		return err
	}
	for _, j := range slices.Backward(line) {
		p := cmp.Or(parents[j.Number], &parentJournal{owner: own.Owner})
		if p.isWritten {
			continue
		}
		p.isWritten, j.Owner = true, p.owner
		if err := x.w.Append(j); err != nil {
			return err
		}
		isNeeded := func(e *snapshot.Effect) (uint64, bool) { return e.Sequence, !p.owner.IsZero() || e.Sequence < p.below }
		key := JournalKey(j.Number)
		if err := copySorted(ctx, x, append(slices.Clip(key), 0), append(key, bytes.Repeat([]byte{0xff}, 17)...), isNeeded); err != nil {
			return err
		}
	}
	return nil
}
