// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stream

import (
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

// turnPrefix precedes the number in the name of a turn.
const turnPrefix = "turn-"

// edit collects the events that one command adds to a stream.
type edit struct {
	tx     *table.Tx
	stream *record
	agent  *table.Agent
	runs   []run
	// beginsAttempt is set if the events in the field runs include the first output chunk of a new
	// attempt of a step.
	beginsAttempt bool
}

func (w *edit) add(r run) {
	w.runs = append(w.runs, r)
	w.stream.last += r.events()
}

// apply adds to the stream the events that one entry of an append request produces.
func (w *edit) apply(e *hawser.StreamEntry) error {
	if e.Step == "" {
		w.applyToTurn(e)
		return nil
	}
	s, name := w.stream, stepName(w.agent.ID, e.Step)
	known, err := s.step(w.tx, name)
	if err != nil {
		return err
	}
	if known.last != 0 && (e.Reset || len(e.Values) > 0 && e.Attempt != known.attempt) {
		w.add(run{kind: hawser.StreamReset, step: name})
		w.tx.Drop(s.stepKey(name))
	}
	if len(e.Values) > 0 {
		w.beginsAttempt = w.beginsAttempt || known.attempt != e.Attempt
		w.add(run{kind: hawser.StreamChunk, step: name, values: e.Values})
		w.tx.Put(s.stepKey(name), table.Encode(nil, &stepRecord{e.Attempt, s.last}))
	}
	if e.Commit {
		w.add(run{kind: hawser.StreamCommit, step: name})
	}
	return nil
}

// stepName returns the name under which readers see a named step. A step that is named like a turn
// gets a prefix, because a reset of either would discard the chunks of both. Durable runs have no
// turns, so their steps keep their names.
func stepName(id hawser.AgentID, step string) string {
	number, hasPrefix := strings.CutPrefix(step, turnPrefix)
	if _, err := strconv.ParseUint(number, 10, 64); !hasPrefix || err != nil || strings.HasPrefix(id.Name, queue.Runs+"/") {
		return step
	}
	return "step:" + step
}

func (w *edit) applyToTurn(e *hawser.StreamEntry) {
	s, a := w.stream, w.agent
	if a.Streaming && (e.Reset || len(e.Values) > 0 && e.Attempt != s.turnAttempt) {
		w.closeTurn(hawser.StreamReset, 0)
	}
	if len(e.Values) > 0 {
		if !a.Streaming {
			s.turns, s.turnEpoch, s.turnAttempt = s.turns+1, a.Epoch, e.Attempt
			a.Streaming, a.Changed, w.beginsAttempt = true, true, true
		}
		w.add(run{kind: hawser.StreamChunk, step: s.turnName(), values: e.Values})
	}
	if a.Streaming && e.Commit {
		w.closeTurn(hawser.StreamCommit, 0)
	}
}

func (s *record) turnName() string { return turnPrefix + strconv.FormatUint(s.turns, 10) }

// closeTurn ends the stream's open turn, which is its current output without a step name, by adding
// a reset event or a commit event.
func (w *edit) closeTurn(kind hawser.StreamEventType, version uint64) {
	w.add(run{kind: kind, step: w.stream.turnName(), version: version})
	w.stream.turnEpoch, w.stream.turnAttempt = 0, ""
	w.agent.Streaming, w.agent.Changed = false, true
}

// Refresh updates the stream of each agent that the current command has changed. If the stream has
// an open turn (output without a step name that is not committed yet), Refresh commits or resets
// that turn as needed.
func Refresh(tx *table.Tx) error {
	for _, t := range tx.Touched() {
		a, err := tx.Agent(t.ID)
		if err == nil && a.Streaming {
			err = refresh(tx, a)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func refresh(tx *table.Tx, a *table.Agent) error {
	s, err := records.Get(tx, a.ID)
	if err != nil || s.turnAttempt == "" {
		return table.DamagedOr(err, "stream", a.ID, 0)
	}
	head, err := headOf(tx, a)
	if err != nil {
		return err
	}
	w := &edit{tx: tx, stream: s, agent: a}
	switch {
	case head != nil && head.Labels[hawser.LabelStreamed] == s.turnAttempt:
		w.closeTurn(hawser.StreamCommit, head.Number)
	case a.Epoch != s.turnEpoch:
		w.closeTurn(hawser.StreamReset, 0)
	}
	_, err = s.store(tx, w.runs)
	return err
}
