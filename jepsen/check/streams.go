// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/jepsen/history"
)

// FinalReader is the name of the reader that reads each whole stream at the end of a run.
const FinalReader = "final"

// Chunk returns the value of a chunk: its attempt, its index in that attempt, and its writer's epoch.
func Chunk(attempt string, index int, epoch uint64) string {
	return fmt.Sprintf("%s %d %d", attempt, index, epoch)
}

// Streams checks the output streams of agents that have finished:
//   - Every reader received a prefix of the final stream.
//   - Each attempt's chunks appear once and in order, and include all acknowledged chunks.
//   - No chunk follows a chunk of a later owner, and no released claim has added a chunk.
//   - A page that applies the resets never shows two attempts of a step, or two unsaved turns.
//   - In the end, the page shows exactly the saved turns, each committed with its version. It shows
//     no part of a turn whose writer has reported a full stream.
func Streams(ops []history.Op) Verdict {
	v := Verdict{Name: "streams"}
	byAgent := map[string][]history.Op{}
	for _, op := range ops {
		byAgent[op.Agent] = append(byAgent[op.Agent], op)
	}
	resets := 0
	for _, agent := range slices.Sorted(maps.Keys(byAgent)) {
		final := slices.DeleteFunc(slices.Clone(byAgent[agent]), func(op history.Op) bool { return op.Kind != history.Streamed || op.To != FinalReader })
		if len(final) > 0 && final[0].Reason == "expired" {
			v.note("a wrong clock made the stream of " + agent + " expire")
			continue
		}
		p := &page{v: &v, stored: map[string]uint64{}, shown: map[string]string{}, committed: map[uint64]string{}}
		for i, e := range final {
			if i > 0 && e.Number != final[i-1].Number+1 {
				v.add("an event does not follow %d: %s", final[i-1].Number, describe(e))
			}
			p.apply(e)
		}
		p.checkWrites(byAgent[agent])
		v.checkReaders(byAgent[agent], final)
		resets += p.resets
	}
	v.note(fmt.Sprintf("%d resets", resets))
	return v
}

// page is the state of a reader that has applied some events of one stream.
type page struct {
	v *Verdict
	// stored counts the chunks that each attempt of a step has streamed. shown maps each step to
	// the attempt whose chunks the reader currently displays. committed maps each version number to
	// the attempt whose chunks that version's save committed.
	stored    map[string]uint64
	shown     map[string]string
	committed map[uint64]string
	// turn is the step name of the turn that has streamed chunks and is not committed yet, or
	// empty. epoch is the claim epoch under which the newest chunk was written.
	turn   string
	epoch  uint64
	resets int
	// If the previous event reset a step other than a turn, withdrawnStep is the name of that step
	// and withdrawn is the attempt that was discarded. Otherwise withdrawn is empty.
	withdrawn, withdrawnStep string
}

func (p *page) apply(e history.Op) {
	p.v.Checked++
	isTurn := strings.HasPrefix(e.Key, "turn-")
	if p.withdrawn != "" && (e.Reason != "chunk" || e.Key != p.withdrawnStep || strings.HasPrefix(e.Value, p.withdrawn+" ")) {
		p.v.add("step %s was reset without a new attempt: %s", p.withdrawnStep, describe(e))
	}
	p.withdrawn = ""
	switch {
	case e.Reason == "chunk":
		p.applyChunk(e, isTurn)
	case p.shown[e.Key] == "" || isTurn && e.Key != p.turn:
		p.v.add("an event ends step %s, which is not open: %s", e.Key, describe(e))
	case e.Reason == "commit":
		p.committed[e.Version], p.turn = p.shown[e.Key], ""
	case isTurn:
		p.resets, p.turn = p.resets+1, ""
		delete(p.shown, e.Key)
	default:
		p.resets, p.withdrawn, p.withdrawnStep = p.resets+1, p.shown[e.Key], e.Key
		delete(p.shown, e.Key)
	}
}

func (p *page) applyChunk(e history.Op, isTurn bool) {
	var attempt string
	var index, epoch uint64
	_, err := fmt.Sscan(e.Value, &attempt, &index, &epoch)
	switch shown := p.shown[e.Key]; {
	case err != nil:
		p.v.add("no writer sent this chunk: %s", describe(e))
	case index != p.stored[attempt]:
		p.v.add("a chunk is missing or repeated after %d chunks of its attempt: %s", p.stored[attempt], describe(e))
	case epoch < p.epoch:
		p.v.add("a former owner wrote after the owner of epoch %d: %s", p.epoch, describe(e))
	case shown != "" && shown != attempt:
		p.v.add("step %s shows the attempt %s and another: %s", e.Key, shown, describe(e))
	case isTurn && p.turn != e.Key && (p.turn != "" || shown != ""):
		p.v.add("a chunk is outside of the open turn %q: %s", p.turn, describe(e))
	}
	p.stored[attempt], p.shown[e.Key], p.epoch = index+1, attempt, max(p.epoch, epoch)
	if isTurn {
		p.turn = e.Key
	}
}

// checkWrites compares a reader's view after the whole stream with the appends and the saved turns
// that the agent's owners recorded.
func (p *page) checkWrites(ops []history.Op) {
	isDropped := map[string]bool{}
	for _, op := range ops {
		if op.Kind == history.Dropped {
			isDropped[op.Value] = true
		}
	}
	for _, op := range ops {
		if op.Kind == history.Turn && !isDropped[op.Value] { // the commit of a dropped turn stays, and is reported below
			if p.committed[op.Version] != op.Value || p.stored[op.Value] != op.Number {
				p.v.add("a saved turn is not committed with all its chunks: %s", describe(op))
			}
			delete(p.committed, op.Version)
		}
		if op.Kind != history.Stream {
			continue
		}
		for _, attempt := range op.Values {
			if op.Deposed && p.stored[attempt] != 0 {
				p.v.add("a released claim has written: %s", describe(op))
			} else if op.Outcome == history.OK && p.stored[attempt] != op.Number {
				p.v.add("only %d acknowledged chunks of %s are stored: %s", p.stored[attempt], attempt, describe(op))
			}
		}
	}
	if len(p.committed) > 0 || p.turn != "" {
		p.v.add("the page shows turns that were dropped or not saved: committed %v, open %q", p.committed, p.turn)
	}
}

// checkReaders checks that each reader has received a prefix of final.
func (v *Verdict) checkReaders(ops, final []history.Op) {
	received := map[string]int{}
	for _, op := range ops {
		if op.Kind != history.Streamed || op.To == FinalReader {
			continue
		}
		i := received[op.To]
		received[op.To]++
		v.Checked++
		if i >= len(final) || op.Number != final[i].Number || op.Reason != final[i].Reason || op.Key != final[i].Key || op.Value != final[i].Value {
			v.add("event %d of a reader differs from the final stream: %s", i, describe(op))
		}
	}
}
