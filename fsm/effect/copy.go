// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxCopied limits the effects that one command copies. It is part of [table.Level7].
const maxCopied = 5 * maxEffects

// Source is the journal of a deleted agent, or 0, as one of the agent's versions sees it.
type Source struct{ Journal, Version uint64 }

// CanChain reports whether [Journals.Adopt] can make each of the journals, given newest first,
// inherit from the next.
func (c Journals) CanChain(sources []Source) (bool, error) {
	depth, isLinked := uint64(0), false
	for _, s := range sources {
		if s.Journal == 0 {
			continue
		}
		j, err := c.journal(s.Journal)
		if err != nil || isLinked {
			return false, err
		}
		depth += j.depth + 1
		isLinked = j.parent != 0 || j.children > 0
	}
	return depth <= maxForkDepth, nil
}

// CheckCopy refuses sources with more effects than one command may copy.
func (c Journals) CheckCopy(op string, agent hawser.AgentID, sources []Source, remedy string) (refusal, err error) {
	count := uint64(0)
	for _, s := range sources {
		links, err := c.links(s.Journal, s.Version)
		if err != nil {
			return nil, err
		}
		for _, l := range links {
			count += l.count
		}
	}
	if count <= maxCopied {
		return nil, nil
	}
	return hawser.Errorf(hawser.CodeRefused, op, agent.String(), "the deleted agent has %d effects, and at most %d can be copied; %s", count, maxCopied, remedy), nil
}

// Copy adds the effects of the sources that an agent's journal lacks. An earlier source takes
// precedence. The command must have called [Journals.CheckCopy], and advanced the revision.
func (c Journals) Copy(a *table.Agent, sources []Source) error {
	f, err := c.of(a)
	if err != nil {
		return err
	}
	return f.copyAll(sources)
}

func (f *Effects) copyAll(sources []Source) error {
	space := uint64(2 * maxEffectResults)
	for _, s := range sources {
		links, err := f.c.links(s.Journal, s.Version)
		if err != nil {
			return err
		}
		for _, l := range links {
			if err := f.copyLink(s, l, &space); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyLink copies from one of the journals that s reads. It deducts the results from space, and
// drops those that exceed it.
func (f *Effects) copyLink(s Source, l journalLink, space *uint64) error {
	var ids []string
	lower := effectKey(l.number, journalEffect, "")
	err := f.c.Scan(lower, table.KeyAfter(lower), func(key, _ []byte) (bool, error) {
		ids = append(ids, string(key[len(lower):]))
		return true, nil
	})
	for i := 0; err == nil && i < len(ids); i++ {
		err = f.copyEffect(s, l, ids[i], space)
	}
	return err
}

func (f *Effects) copyEffect(s Source, l journalLink, id string, space *uint64) error {
	e, err := f.c.indexed(l.number, id)
	if err != nil || e.sequence >= l.below {
		return err
	}
	if known, _, err := f.find(id); err != nil || !e.supersedes(known) {
		return err
	}
	if e.size > *space {
		e.digest = notKept
	}
	result, err := f.c.result(l.number, id, e)
	if err != nil {
		return err
	}
	*space -= uint64(len(result))
	isInherited := l.number != s.Journal
	if isInherited {
		e.epoch, e.head, e.version = 0, 0, 0
	}
	switch {
	case !e.state.Finished():
	case !l.reflects(l.at, e.since):
		e.since = s.Version + 1
	case isInherited:
		e.since = SinceStart
	}
	return f.insert(id, *e, result)
}

// supersedes reports whether e, from another journal, takes the place of known, which may be nil.
// It does so if it shows that the same call has succeeded, in the known attempt or a later one.
func (e *effectRecord) supersedes(known *effectRecord) bool {
	if known == nil {
		return true
	}
	isSameCall := e.key == known.key && e.input == known.input
	return isSameCall && e.begun >= known.begun && e.state == hawser.EffectDone && known.state != hawser.EffectDone
}

// insert writes an effect that may sort before the position up to which the journal was trimmed.
func (f *Effects) insert(id string, e effectRecord, result []byte) error {
	j, err := f.own()
	if err != nil {
		return err
	}
	known, isInherited, err := f.find(id)
	if err != nil {
		return err
	}
	j.forgotten = indexPos{}
	return f.put(id, before(known, isInherited), e, result)
}
