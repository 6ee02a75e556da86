// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// seenFrom returns the journals that an agent reads when it resumes from the given version.
func (c Journals) seenFrom(agent hawser.AgentID, number uint64) ([]journalLink, error) {
	switch {
	case !table.ValidAgent(agent):
		return nil, table.Invalid("effects", "invalid agent name")
	case c.State.Importing:
		return nil, table.ErrImporting()
	}
	a, err := c.Agent(agent)
	if err != nil {
		return nil, err
	}
	return c.links(a.Journal, number)
}

// Unsaved reports whether an agent has effects whose outcomes are in none of its saved versions:
// effects that are still open, or that finished after its newest version.
func (c Journals) Unsaved(a *table.AgentRecord) (bool, error) {
	if a.Journal == 0 {
		return false, nil
	}
	j, err := c.journal(a.Journal)
	return err == nil && (j.open > 0 || j.last > a.Live), err
}

// mayRun is the time for which an effect that began without a claim counts as in flight.
const mayRun = time.Minute

// Unknown returns up to limit effects of an agent's own journal that a person must resolve, oldest
// first. These are the open effects with the policy "ask" that are no longer running.
//
// An effect counts as running while owner, which may be nil, still holds the claim under which the
// effect began. An effect that began without a claim counts as running for one minute. next is the
// time at which such a minute ends, or zero.
func (c Journals) Unknown(agent hawser.AgentID, owner *claim.Holder, now time.Time, limit int) (found []hawser.Effect, next time.Time, err error) {
	a, err := c.Agent(agent)
	if err != nil {
		return nil, next, err
	}
	err = c.eachAsking(a.Journal, func(id string, e *effectRecord) bool {
		switch end := table.Unix(e.begun).Add(mayRun); {
		case owner != nil && e.epoch == owner.Number:
		case e.epoch != 0 || !now.Before(end):
			found = append(found, e.info(agent, id, false))
		case next.IsZero() || end.Before(next):
			next = end
		}
		return len(found) < limit
	})
	return found, next, err
}

// HasAsking reports whether an agent's own journal has an open effect with the policy
// [hawser.OnUnknownAsk].
func (c Journals) HasAsking(a *table.AgentRecord) (found bool, err error) {
	err = c.eachAsking(a.Journal, func(string, *effectRecord) bool {
		found = true
		return false
	})
	return found, err
}

// eachAsking calls yield for the open effects with the policy [hawser.OnUnknownAsk], oldest first.
// journal may be 0.
func (c Journals) eachAsking(journal uint64, yield func(id string, e *effectRecord) bool) error {
	if journal == 0 {
		return nil
	}
	if j, err := c.journal(journal); err != nil || j.open == 0 {
		return err
	}
	open := append(journalKey(journal), journalOpen)
	return c.Scan(open, table.KeyAfter(open), func(_, value []byte) (bool, error) {
		id := string(value)
		e, err := c.indexed(journal, id)
		if err != nil {
			return false, err
		}
		return e.state != hawser.EffectOpen || e.policy != hawser.OnUnknownAsk || yield(id, e), nil
	})
}

// Effect describes an agent's effect, with its result. The error matches hawser.ErrNotFound if the
// effect was never begun or was forgotten.
func (c Journals) Effect(agent hawser.AgentID, id string) (hawser.Effect, error) {
	return c.describe(agent, id, c.result)
}

// EffectFrom is like [Journals.Effect], but of a chunked result it returns only the piece that starts at
// offset.
func (c Journals) EffectFrom(agent hawser.AgentID, id string, offset uint64) (hawser.Effect, error) {
	return c.describe(agent, id, func(journal uint64, id string, e *effectRecord) ([]byte, error) {
		if isChunked(e.size) && offset < e.size {
			return c.chunk(journal, id, e, offset)
		}
		return c.inlineResult(journal, id, e)
	})
}

// describe returns an agent's effect, with the result that read returns.
func (c Journals) describe(agent hawser.AgentID, id string, read func(journal uint64, id string, e *effectRecord) ([]byte, error)) (hawser.Effect, error) {
	links, err := c.seenFrom(agent, 0)
	if err != nil {
		return hawser.Effect{}, err
	}
	if !validEffect(id) {
		return hawser.Effect{}, table.Invalid("effect", "invalid effect id")
	}
	e, depth, err := c.find(links, id)
	if err != nil {
		return hawser.Effect{}, err
	}
	if e == nil {
		return hawser.Effect{}, unknownEffect("effect", agent, id)
	}
	info := e.info(agent, id, depth > 0)
	info.Result, err = read(links[depth].number, id, e)
	return info, err
}

// Effects lists up to limit effects of an agent in ID order, without results, starting after the ID
// after. A limit of 0 means hawser.DefaultPage, and the maximum is hawser.MaxPage.
func (c Journals) Effects(agent hawser.AgentID, after string, limit int) ([]hawser.Effect, error) {
	links, err := c.seenFrom(agent, 0)
	if err != nil {
		return nil, err
	}
	limit = table.Page(limit)
	var found []hawser.Effect
	for depth, l := range links {
		n := 0
		lower := effectKey(l.number, journalEffect, after)
		if after != "" {
			lower = append(lower, 0)
		}
		err := c.Scan(lower, table.KeyAfter(effectKey(l.number, journalEffect, "")), func(key, value []byte) (bool, error) {
			id := string(key[len(journalKey(0))+1:])
			e, err := table.Parse[effectRecord](value)
			if err != nil {
				return false, table.Damaged("effect "+id, err)
			}
			if visible, err := c.isVisible(links[:depth], l, id, e.sequence); err != nil || !visible {
				return true, err
			}
			found = append(found, e.info(agent, id, depth > 0))
			n++
			return n < limit, nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(found, func(a, b hawser.Effect) int { return strings.Compare(a.ID, b.ID) })
	return found[:min(limit, len(found))], nil
}

// isVisible reports whether an effect of journal l is visible to the agent. An effect with the same ID
// in a nearer journal hides it.
func (c Journals) isVisible(nearer []journalLink, l journalLink, id string, sequence uint64) (bool, error) {
	if sequence >= l.below {
		return false, nil
	}
	other, _, err := c.find(nearer, id)
	return other == nil, err
}

// EffectsAt yields the effects that an instance needs when it restores a version: those that are
// open or to be retried, and finished ones that the version does not reflect. It omits chunked
// results, and others once their total size exceeds hawser.MaxEffectResults. It yields at most
// hawser.MaxEffects effects, and omits those rolled back longest ago first.
func (c Journals) EffectsAt(agent hawser.AgentID, number uint64, yield func(hawser.Effect) error) error {
	links, err := c.seenFrom(agent, number)
	if err != nil {
		return err
	}
	remaining, bytes := maxEffects, int64(maxEffectResults)
	for depth, l := range links {
		ids, err := c.unreflectedIDs(links[:depth], l, remaining)
		if err != nil {
			return err
		}
		remaining -= len(ids)
		for _, id := range ids {
			e, err := c.indexed(l.number, id)
			if err != nil {
				return err
			}
			info := e.info(agent, id, depth > 0)
			if !isChunked(e.size) {
				bytes -= info.ResultSize
			}
			if bytes >= 0 {
				if info.Result, err = c.inlineResult(l.number, id, e); err != nil {
					return err
				}
			}
			if err := yield(info); err != nil {
				return err
			}
		}
	}
	return nil
}

// unreflectedIDs returns the IDs of up to limit effects of one journal for [Journals.EffectsAt].
// The open effects come first. The finished effects whose outcomes the restored version does not
// include follow, oldest first.
func (c Journals) unreflectedIDs(nearer []journalLink, l journalLink, limit int) ([]string, error) {
	scan := func(lower, upper []byte) (ids []string, err error) {
		err = c.Scan(lower, upper, func(key, value []byte) (bool, error) {
			if len(ids) == limit {
				return false, nil
			}
			visible, err := c.isVisible(nearer, l, string(value), binary.BigEndian.Uint64(key[len(key)-8:]))
			if visible {
				ids = append(ids, string(value))
			}
			return true, err
		})
		limit -= len(ids)
		return ids, err
	}
	lower := append(journalKey(l.number), journalOpen)
	open, err := scan(lower, table.KeyAfter(lower))
	if err != nil {
		return nil, err
	}
	var ended []string
	for _, s := range l.unreflected(l.at) {
		older, err := scan(endedKey(l.number, s.low), endedKey(l.number, s.high+1))
		if err != nil {
			return nil, err
		}
		ended = append(older, ended...)
	}
	return append(open, ended...), nil
}
