// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level1] and must not change.
const (
	// maxPrune limits how many version numbers the ranges of one [Prune] may cover.
	maxPrune = 512
	// maxPins limits the pinned versions of an agent.
	maxPins = 1_000
)

// NumberRange is the inclusive range of version numbers [From, To].
type NumberRange struct{ From, To uint64 }

// Prune removes the versions in Ranges, except the head, and pinned, spared or cut versions. The
// ranges must be ascending and cover at most 512 numbers.
type Prune struct {
	Agent  hawser.AgentID
	Ranges []NumberRange
	// Stamp is the [View.RetentionStamp] under which the ranges were chosen. If the stamp has
	// changed, the command is rejected.
	Stamp uint64
}

// Fields implements [table.Record].
func (p *Prune) Fields(f *table.Fields) {
	f.Agent(&p.Agent)
	f.Uint(&p.Stamp)
	for i := range table.Items(f, 2, &p.Ranges) {
		f.Uint(&p.Ranges[i].From, &p.Ranges[i].To)
	}
}

// Note implements [audit.Noted].
func (p *Prune) Note() *audit.Note {
	return &audit.Note{Action: "remove versions", Subject: p.Agent, Detail: "retention"}
}

// Apply removes versions that retention does not keep.
func (p *Prune) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := p.check(); err != nil {
		return c.Refuse(err)
	}
	if c.State.RetentionPaused {
		return c.Refuse(pausedError("prune"))
	}
	if p.Stamp != c.State.Retention {
		return c.Refuse(&hawser.Error{Code: hawser.CodeRefused, Op: "prune", Key: p.Agent.String(), Msg: "a retention policy has changed, or a version was marked bad"})
	}
	a, err := c.Agent(p.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if a.Live == 0 {
		return c.Refuse(table.NotFound("prune", p.Agent, "there is no such agent"))
	}
	before := a.Versions
	var gone []uint64
	for _, r := range p.Ranges {
		r.From = max(r.From, a.Spared(c.State.Time)+1)
		if r.To = min(r.To, a.Head); r.From <= r.To {
			if gone, err = c.prune(a, r.From, r.To, gone); err != nil {
				return table.Result{}, err
			}
		}
	}
	if a.Versions != before {
		c.Revise()
		c.prunedEvents(p.Agent, gone)
	}
	res := c.Result()
	res.Pruned = before - a.Versions
	return res, nil
}

func (p *Prune) check() error {
	if !table.ValidAgent(p.Agent) {
		return table.Invalid("prune", "invalid agent name")
	}
	last, count := uint64(0), uint64(0)
	for _, r := range p.Ranges {
		if r.From <= last || r.To < r.From {
			return table.Invalid("prune", "the ranges are not in ascending order")
		}
		last = r.To
		if count += r.To - r.From + 1; count > maxPrune {
			return table.Invalid("prune", fmt.Sprintf("more than %d numbers", maxPrune))
		}
	}
	return nil
}

// prune removes the unprotected versions in [from, to] and appends their numbers to gone.
func (c Histories) prune(a *table.Agent, from, to uint64, gone []uint64) ([]uint64, error) {
	recs, err := c.Records(a.ID, from, to)
	if err != nil {
		return nil, err
	}
	for i, rec := range recs {
		number := from + uint64(i)
		exists := rec != nil && number > a.Floor && rec.State != hawser.VersionGone
		if exists && rec.Holds() == 0 && number != a.Live {
			a.Versions--
			a.Stored -= rec.Stored
			if number+dedupWindow > a.Head {
				a.Stubs = max(a.Stubs, number)
			}
			if err := c.dropVersion(a, rec); err != nil {
				return nil, err
			}
			exists = false
			gone = append(gone, number)
		}
		if !exists && number == a.Oldest {
			a.Oldest++
		}
		a.Changed = true
	}
	return gone, nil
}

// versionResult returns the result of a command that changed a version's metadata.
func (c Histories) versionResult(id hawser.AgentID, rec *table.VersionRecord) table.Result {
	res := c.Result()
	res.Version = rec.Version(id)
	return res
}

// prunedEvents emits one event for each run of consecutive version numbers among the pruned
// versions.
func (c Histories) prunedEvents(id hawser.AgentID, numbers []uint64) {
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[n-1]+1 {
			n++
		}
		c.Emit(hawser.Event{Kind: hawser.EventVersionPruned, Name: id, Number: numbers[0], Last: numbers[n-1]})
		numbers = numbers[n:]
	}
}
