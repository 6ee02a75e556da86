// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"math"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// Work locates the journals and step commits of selected agents, and summarizes their inboxes.
type Work struct {
	view     View
	agents   map[hawser.AgentID]*agentWork
	journals map[uint64]*locatedJournal // nil for a journal that is needed and not found yet
}

type agentWork struct {
	journal, lastMessage uint64
	pending              map[uint64]int64
	// commits locates the commits of the running step.
	commits snapshot.Range
}

type locatedJournal struct {
	*snapshot.Journal
	items snapshot.Range
}

// NoWork returns a Work in which the agents have no messages and no effects.
func (v View) NoWork(agents []hawser.AgentID) *Work {
	w := &Work{view: v, agents: map[hawser.AgentID]*agentWork{}, journals: map[uint64]*locatedJournal{}}
	for _, id := range agents {
		w.agents[id] = &agentWork{pending: map[uint64]int64{}}
	}
	return w
}

// WorkOf indexes the work of the given agents. It reads the archive's work items once, and again
// for each level of inheritance from other agents.
func (v View) WorkOf(ctx context.Context, agents []hawser.AgentID) (*Work, error) {
	w := v.NoWork(agents)
	for pass, isGrown := 0, v.Header().Work; isGrown && pass <= hawser.MaxForkDepth; pass++ {
		var err error
		if isGrown, err = w.scan(ctx, pass == 0); err != nil {
			return nil, err
		}
	}
	for id, a := range w.agents {
		if chain := w.chain(id); a.journal != 0 && chain[len(chain)-1].Parent != 0 {
			return nil, hawser.Errorf(hawser.CodeCorrupt, "archive", "", "a journal from which agent %q inherits is missing", id)
		}
	}
	return w, nil
}

// scan makes one pass, and reports whether it has learned of earlier items that are needed.
func (w *Work) scan(ctx context.Context, withMessages bool) (isGrown bool, err error) {
	err = w.view.eachWork(ctx, func(found snapshot.Located) error {
		switch item := found.Item.(type) {
		case *snapshot.Message:
			if a := w.agents[item.Agent]; a != nil && withMessages {
				a.pending[item.Number] = item.SentAt.UnixNano()
			}
		case *snapshot.Inbox:
			if a := w.agents[item.ID]; a != nil {
				a.lastMessage = item.Last
			}
		case *snapshot.Journal:
			isGrown = w.addJournal(item, found.Range) || isGrown
		case *snapshot.Effect:
			if j := w.journals[item.Journal]; j != nil {
				j.items.To = found.To
			}
		case *snapshot.StepCommit:
			if a := w.agents[item.Agent]; a != nil && item.Cut == 0 {
				a.commits = snapshot.Range{From: cmp.Or(a.commits.From, found.From), To: found.To}
			}
		}
		return nil
	})
	return isGrown, err
}

// addJournal records a journal if it is needed, and reports whether that requires another pass.
func (w *Work) addJournal(j *snapshot.Journal, at snapshot.Range) (isGrown bool) {
	_, isNeeded := w.journals[j.Number]
	switch a := w.agents[j.Owner]; {
	case a != nil:
		a.journal = j.Number
	case !isNeeded:
		return false
	case !j.Owner.IsZero():
		w.agents[j.Owner], isGrown = &agentWork{pending: map[uint64]int64{}}, true
	}
	w.journals[j.Number] = &locatedJournal{j, at}
	if _, isKnown := w.journals[j.Parent]; j.Parent != 0 && !isKnown {
		w.journals[j.Parent], isGrown = nil, true
	}
	return isGrown
}

// chain returns the journals that an agent reads, starting with its own.
func (w *Work) chain(agent hawser.AgentID) (chain []*locatedJournal) {
	for j := w.journals[w.agents[agent].journal]; j != nil && len(chain) < hawser.MaxForkDepth; j = w.journals[j.Parent] {
		chain = append(chain, j)
	}
	return chain
}

// HasJournal reports whether a selected agent has a journal.
func (w *Work) HasJournal(agent hawser.AgentID) bool { return w.agents[agent].journal != 0 }

// Pending maps the numbers of a selected agent's pending messages to their send times in Unix nanoseconds.
func (w *Work) Pending(agent hawser.AgentID) map[uint64]int64 { return w.agents[agent].pending }

// LastMessage returns the highest message number of a selected agent, and of the agents whose
// effects it inherits.
func (w *Work) LastMessage(agent hawser.AgentID) uint64 {
	last := w.agents[agent].lastMessage
	for _, j := range w.chain(agent) {
		if owner := w.agents[j.Owner]; owner != nil {
			last = max(last, owner.lastMessage)
		}
	}
	return last
}

// StepCommits returns the encoded step commits that belong to a version of a selected agent.
func (w *Work) StepCommits(ctx context.Context, version hawser.VersionRef) (items [][]byte, err error) {
	err = eachOf(ctx, w.view, w.agents[version.Agent].commits, func(c *snapshot.StepCommit, _ snapshot.Range) error {
		if c.Agent == version.Agent && c.BelongsTo(version.Number) {
			items = append(items, snapshot.AppendItem(nil, c))
		}
		return nil
	})
	return items, err
}

// SeenEffect is an effect with its whole result, as a version sees it.
type SeenEffect struct {
	*snapshot.Effect
	// In is the effect's journal. The version descends from version At of that journal's agent.
	In *snapshot.Journal
	At uint64
}

// Effects yields the effects of a selected agent, and then the inherited ones. An effect hides later
// effects with the same id.
func (w *Work) Effects(ctx context.Context, version hawser.VersionRef) iter.Seq2[SeenEffect, error] {
	return sequence(func(emit func(SeenEffect, error) error) error {
		at, below := version.Number, uint64(math.MaxUint64)
		var last SeenEffect
		for _, j := range w.chain(version.Agent) {
			var stop error
			err := eachOf(ctx, w.view, j.items, func(e *snapshot.Effect, _ snapshot.Range) error {
				switch {
				case e.Sequence >= below:
					return nil
				case last.Effect == nil:
				case e.Continues && len(last.Result) > hawser.MaxLongEffectResult:
					return hawser.Errorf(hawser.CodeCorrupt, "archive", "", "the result of effect %q is too long", e.ID)
				case e.Continues:
					last.Result = append(last.Result, e.Result...)
					return nil
				default:
					stop = emit(last, nil)
				}
				e.Result = bytes.Clone(e.Result)
				last = SeenEffect{e, j.Journal, at}
				return stop
			})
			if err != nil || stop != nil {
				return err
			}
			at, below = j.From, j.Position
		}
		if last.Effect == nil {
			return nil
		}
		return emit(last, nil)
	})
}
