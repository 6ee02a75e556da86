// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
)

// orphan is the effect journal of a removed agent. The output keeps only the effects that forks
// inherit from it, just before the first such fork.
type orphan struct {
	parent, position uint64
	at               itemPos
	below            uint64 // forks inherit the effects whose sequence is below this number
	done             bool
}

// work copies the work items of the remaining agents.
func (r *remover) work(ctx context.Context) error {
	orphans, err := r.orphans()
	if err != nil {
		return err
	}
	s, inboxes := r.a.scan(frameWork, r.a.work, r.a.trailer.summary), false
	for {
		item, _, err := s.nextItem()
		if errors.Is(err, errEnd) {
			break
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		r.read.addItem(item)
		switch item := item.(type) {
		case *Message:
			if r.gone(item.Agent) {
				continue
			}
		case *Inbox:
			if item.ID.Name == "" || r.gone(item.ID) {
				r.inboxes[item.ID.Namespace] = max(r.inboxes[item.ID.Namespace], item.Last)
				continue
			}
		default: // this item follows all messages and inboxes
			if !inboxes {
				if err := r.endInboxes(); err != nil {
					return err
				}
				inboxes = true
			}
		}
		switch item := item.(type) {
		case *Journal:
			if orphans[item.Number] != nil {
				continue
			}
			if err := r.inherited(orphans, item.Parent); err != nil {
				return err
			}
		case *Effect:
			if orphans[item.Journal] != nil {
				continue
			}
		}
		if r.isKeptOfGone(item) {
			continue
		}
		if err := r.w.Append(item); err != nil {
			return err
		}
	}
	if inboxes {
		return nil
	}
	return r.endInboxes()
}

// isKeptOfGone reports whether item is a removed agent's step commit, or a part of its inbox that a
// cut keeps.
func (r *remover) isKeptOfGone(item Item) bool {
	switch item := item.(type) {
	case *KeptInboxes:
		return r.gone(item.Agent)
	case *StepCommit:
		return r.gone(item.Agent)
	case *KeptMessage:
		return r.gone(item.Agent)
	}
	return false
}

// endInboxes writes, for each namespace, the message number at which new inboxes start. It writes
// nothing if the archive covers only a prefix.
func (r *remover) endInboxes() error {
	if r.a.header.Prefix != "" {
		return nil
	}
	for _, namespace := range slices.Sorted(maps.Keys(r.inboxes)) {
		inbox := &Inbox{Last: r.inboxes[namespace]}
		if inbox.ID.Namespace = namespace; inbox.Last == 0 {
			continue
		}
		if err := r.w.Append(inbox); err != nil {
			return err
		}
	}
	return nil
}

// orphans returns the effect journals whose agents are not in the output archive, keyed by journal
// number.
func (r *remover) orphans() (map[uint64]*orphan, error) {
	orphans := map[uint64]*orphan{}
	s := r.a.scan(frameWork, r.a.work, r.a.trailer.summary)
	for {
		encoded, p, err := s.nextEncoded()
		if errors.Is(err, errEnd) {
			return orphans, nil
		}
		if err != nil {
			return nil, err
		}
		if itemType(encoded[0]) != typeJournal {
			continue
		}
		item, err := ParseItem(encoded)
		if err != nil {
			return nil, inFrame(p, err)
		}
		j, ok := item.(*Journal)
		if !ok || j.Owner.IsZero() || r.gone(j.Owner) {
			if ok {
				orphans[j.Number] = &orphan{parent: j.Parent, position: j.Position, at: p}
			}
			continue
		}
		position := j.Position
		for o := orphans[j.Parent]; o != nil && o.below < position; o = orphans[o.parent] {
			o.below, position = position, o.position
		}
	}
}

// inherited writes the effect journal with the given number and its ancestors, oldest first, if
// their agents were removed from the archive. It is called just before writing the journal of a
// fork that inherits from them.
func (r *remover) inherited(orphans map[uint64]*orphan, number uint64) error {
	var chain []*orphan
	for o := orphans[number]; o != nil && !o.done; o = orphans[o.parent] {
		o.done = true
		chain = append(chain, o)
	}
	for _, o := range slices.Backward(chain) {
		if err := r.orphan(o); err != nil {
			return err
		}
	}
	return nil
}

// orphan writes the effect journal of a removed agent, with only the effects that forks inherit.
func (r *remover) orphan(o *orphan) error {
	s, begun := r.a.scan(frameWork, o.at.frame(), r.a.trailer.summary), false
	for {
		item, p, err := s.nextItem()
		if errors.Is(err, errEnd) {
			return nil
		}
		if err != nil {
			return err
		}
		if p < o.at {
			continue
		}
		switch item := item.(type) {
		case *Journal:
			if begun {
				return nil
			}
			begun, item.Owner = true, hawser.AgentID{}
		case *Effect:
			if item.Sequence >= o.below {
				continue
			}
		default:
			return nil
		}
		if err := r.w.Append(item); err != nil {
			return err
		}
	}
}
