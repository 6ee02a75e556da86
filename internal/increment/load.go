// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// loader converts the items of a full archive to records.
type loader struct {
	*Replay
	// agent and content identify the Agent item and the Content item that the loader has read most
	// recently.
	agent   hawser.AgentID
	content struct {
		segment  uint64
		position uint32
	}
	// effect is the record value built so far for the most recently read effect. An effect may
	// consist of several archive items.
	effect []byte
}

// all loads every item of a.
func (l *loader) all(ctx context.Context, a *snapshot.Archive) error {
	access, err := a.Access()
	if err != nil {
		return err
	}
	var value []byte
	_ = access.Each(func(item snapshot.Item) error { // the function returns no error
		value = appendItems(value, item)
		return nil
	})
	if err := l.store.set(AccessKey(), value); err != nil {
		return err
	}
	for encoded, err := range a.Encoded() {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		item, err := snapshot.ParseItem(encoded)
		if err == nil {
			err = l.add(item)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// selected loads the selected agents, and the contents that they share with other agents.
func (l *loader) selected(ctx context.Context, a *snapshot.Archive) error {
	loaded := map[int64]bool{}
	for e, err := range a.Agents(l.selection.Namespace, l.selection.Prefix) {
		if err != nil {
			return err
		}
		for _, section := range append(e.Lenders(), e) {
			if loaded[section.Offset()] {
				continue
			}
			loaded[section.Offset()] = true
			for item, err := range a.Items(section) {
				if err = errors.Join(err, ctx.Err()); err == nil {
					err = l.add(item)
				}
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (l *loader) put(key Key, item snapshot.Item) error {
	return l.store.set(key, appendItems(nil, item))
}

// add stores the next item of an archive.
func (l *loader) add(item snapshot.Item) error {
	switch item := item.(type) {
	case *snapshot.Policy:
		return l.put(PolicyKey(item.Namespace, item.Prefix), item)
	case *snapshot.Floor:
		l.raiseFloor(*item)
		return nil
	case *snapshot.Agent:
		l.agent = item.ID
		return l.put(AgentKey(item.ID), item)
	case *snapshot.Segment:
		return l.put(SegmentKey(item.ID), item)
	case *snapshot.Content:
		l.content.segment, l.content.position = item.Segment, item.Position
		return l.put(ContentKey(item.Segment, item.Position), item)
	case *snapshot.Part:
		return l.put(PartKey(l.content.segment, l.content.position, item.Index), item)
	case *snapshot.Version:
		return l.put(VersionKey(l.agent, item.Number), item)
	}
	return l.addWork(item)
}

func (l *loader) addWork(item snapshot.Item) error {
	switch item := item.(type) {
	case *snapshot.Inbox:
		if item.ID.Name == "" {
			l.raiseInboxFloor(item)
			return nil
		}
		return l.put(InboxKey(item.ID), item)
	case *snapshot.Message:
		return l.put(MessageKey(item.Agent, item.Number), item)
	case *snapshot.Session:
		return l.put(SessionKey(item.Namespace, item.ID), item)
	case *snapshot.Journal:
		if item.Owner.IsZero() {
			return l.put(JournalKey(item.Number), item)
		}
		return errors.Join(l.put(JournalKey(item.Number), item), l.put(OwnerKey(item.Owner), item))
	case *snapshot.Effect:
		if !item.Continues {
			l.effect = l.effect[:0]
		}
		l.effect = appendItems(l.effect, item)
		return l.store.set(EffectKey(item.Journal, item.ID), l.effect)
	case *snapshot.Transaction:
		return l.put(TransactionKey(item.ID, item.Past), item)
	case *snapshot.Cut:
		return l.put(CutKey(item.Name), item)
	}
	return corrupt("the archive contains a %T, which increments cannot continue", item)
}
