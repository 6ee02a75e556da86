// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// maxJournalDepth limits the ancestors of a journal, so that a cycle in a damaged file ends.
const maxJournalDepth = 256

// storedJournal describes a journal of the full archive.
type storedJournal struct {
	number, parent, position uint64
	// owner is the owner's namespace, a zero byte and its name, or empty if there is no owner.
	owner string
	// items is the range of the Journal item and its effects.
	items snapshot.Range
}

func newStoredJournal(j *snapshot.Journal) storedJournal {
	stored := storedJournal{number: j.Number, parent: j.Parent, position: j.Position}
	if !j.Owner.IsZero() {
		stored.owner = j.Owner.Namespace + "\x00" + j.Owner.Name
	}
	return stored
}

func (j *storedJournal) ownerID() hawser.AgentID {
	namespace, name, _ := strings.Cut(j.owner, "\x00")
	return hawser.AgentID{Namespace: namespace, Name: name}
}

// mergedJournal is a journal of the current state. Its field items is empty if the full archive lacks the
// journal. Its field changed is nil unless an increment contains the Journal item.
type mergedJournal struct {
	storedJournal
	changed *snapshot.Journal
}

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
	for _, pass := range []func(owner hawser.AgentID, number uint64) error{
		func(_ hawser.AgentID, number uint64) error {
			line, err := x.ancestry(number)
			for _, j := range line[:max(len(line)-1, 0)] {
				p := cmp.Or(parents[j.parent], &parentJournal{})
				p.below, parents[j.parent] = max(p.below, j.position), p
			}
			return err
		},
		func(owner hawser.AgentID, number uint64) error {
			if p := parents[number]; p != nil {
				p.owner = owner
			}
			return nil
		},
		func(owner hawser.AgentID, number uint64) error { return x.journal(ctx, owner, number, parents) },
	} {
		if err := x.eachOwner(ctx, pass); err != nil {
			return err
		}
	}
	return nil
}

// eachOwner calls f with each agent that has a journal, in ascending order, and with the number of that
// journal. It skips purged agents.
func (x *exporter) eachOwner(ctx context.Context, f func(owner hawser.AgentID, number uint64) error) error {
	return merge(ctx, &x.store, Key{kindOwner}, Key{kindOwner + 1}, func(yield func(Key, *storedJournal) error) error {
		for _, i := range x.work.owned {
			j := &x.work.journals[i]
			if err := yield(OwnerKey(j.ownerID()), j); err != nil {
				return err
			}
		}
		return nil
	}, func(old *storedJournal, value []byte) error {
		if value != nil {
			own, err := parseItem[*snapshot.Journal](value)
			if err != nil {
				return err
			}
			old = new(newStoredJournal(own))
		}
		if owner := old.ownerID(); !x.isPurged(owner) {
			return f(owner, old.number)
		}
		return nil
	})
}

// ancestry returns a journal, followed by its parent and its further ancestors.
func (x *exporter) ancestry(number uint64) (line []mergedJournal, err error) {
	for number != 0 {
		j, err := x.findJournal(number)
		if err != nil {
			return nil, err
		}
		if j.number != number || len(line) == maxJournalDepth {
			return nil, corrupt("journal %d is in no file of the chain, or has too many ancestors", number)
		}
		line, number = append(line, j), j.parent
	}
	return line, nil
}

// findJournal returns a journal of the current state, or the zero value.
func (x *exporter) findJournal(number uint64) (j mergedJournal, err error) {
	if i, ok := slices.BinarySearchFunc(x.work.journals, number, func(j storedJournal, n uint64) int { return cmp.Compare(j.number, n) }); ok {
		j.storedJournal = x.work.journals[i]
	}
	value, isChanged, err := x.store.db.Get(JournalKey(number))
	if err != nil || !isChanged {
		return j, err
	}
	if len(value) == 0 {
		return mergedJournal{}, nil
	}
	if j.changed, err = parseItem[*snapshot.Journal](value); err != nil {
		return j, err
	}
	j.number, j.parent, j.position = j.changed.Number, j.changed.Parent, j.changed.Position
	return j, nil
}

// journal writes an agent's effect journal and the journals that it inherits from. It skips
// journals that are already written.
func (x *exporter) journal(ctx context.Context, owner hawser.AgentID, number uint64, parents map[uint64]*parentJournal) error {
	line, err := x.ancestry(number)
	if err != nil {
		return err
	}
	for _, j := range slices.Backward(line) {
		p := cmp.Or(parents[j.number], &parentJournal{owner: owner})
		if p.isWritten {
			continue
		}
		p.isWritten = true
		if err := x.journalItem(j, p.owner); err != nil {
			return err
		}
		isNeeded := func(e *snapshot.Effect) (rank, bool) {
			return rank{number: e.Sequence}, !p.owner.IsZero() || e.Sequence < p.below
		}
		key := JournalKey(j.number)
		if err := copySorted(ctx, x, j.items, append(slices.Clip(key), 0), append(key, bytes.Repeat([]byte{0xff}, 17)...), isNeeded); err != nil {
			return err
		}
	}
	return nil
}

// journalItem writes the Journal item of j with the given owner.
func (x *exporter) journalItem(j mergedJournal, owner hawser.AgentID) error {
	m := mergedItem[*snapshot.Journal]{item: j.changed}
	if j.changed == nil {
		found, err := x.base.cursor.Item(j.items.From)
		if err != nil {
			return err
		}
		if m, err = itemOf[*snapshot.Journal](&found, nil); err != nil {
			return err
		}
	}
	if m.item.Owner != owner {
		m.item.Owner, m.old = owner, nil
	}
	return m.writeTo(x.w)
}
