// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"encoding/binary"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// stepList names the entries of one step, or the copies of one cut.
type stepList struct {
	agent  hawser.AgentID
	number uint64
}

// stepChecker collects the stored transactions of steps.
type stepChecker struct {
	entries, copies map[stepList][]table.TxnRecord
	// cuts holds the agents and the revision of each cut.
	cuts map[stepList]bool
	// marks counts the marks of each agent.
	marks map[hawser.AgentID]uint64
}

func newStepChecker() stepChecker {
	return stepChecker{
		entries: map[stepList][]table.TxnRecord{}, copies: map[stepList][]table.TxnRecord{}, cuts: map[stepList]bool{},
		marks: map[hawser.AgentID]uint64{},
	}
}

func (x *stepChecker) value(key, value []byte) error {
	const suffixLen = 2 + 8 + 32
	name, suffix := key[:len(key)-suffixLen], key[len(key)-suffixLen:]
	agent, _ := table.SplitAgentKey(name)
	list := stepList{agent, binary.BigEndian.Uint64(suffix[2:])}
	t, err := table.ParseTxn(value)
	switch suffix[1] {
	case 'a':
		x.entries[list] = append(x.entries[list], t)
	case 'c':
		x.copies[list] = append(x.copies[list], t)
	case 'm':
		x.marks[agent]++
		return nil
	default:
		return table.ErrMalformed
	}
	return err
}

// checkSteps checks that each entry belongs to the step of a live or trashed agent, that an undecided
// entry has its transaction, that each mark is counted, and that each copy belongs to a cut.
func (k *checker) checkSteps() {
	k.t.Helper()
	x := &k.steps
	for id, live := range k.agents {
		for _, t := range x.entries[stepList{id, live.Steps.Start}] {
			if t.State != hawser.TxnCommitted {
				k.equal(k.txn.txns[t.ID].Step, t.Step, "%s: step of the undecided transaction %s", id, t.ID)
			}
		}
		for _, a := range append([]table.AgentRecord{live}, k.graves[id]...) {
			if a.Steps.Count == 0 {
				continue
			}
			list := stepList{id, a.Steps.Start}
			k.equal(uint64(len(x.entries[list])), a.Steps.Count, "%s: entries of its step", id)
			delete(x.entries, list)
		}
	}
	k.equal(len(x.entries), 0, "entries of no step: %v", x.entries)
	for id, marks := range x.marks {
		k.equal(marks <= k.agents[id].Steps.Marks, true, "%s: its record counts all %d marks", id, marks)
	}
	for list, copies := range x.copies {
		k.equal(x.cuts[list], true, "%v: the cut of the copies exists", list)
		for _, t := range copies {
			k.equal(t.State, hawser.TxnCommitted, "%v: state of the copy of %s", list, t.ID)
		}
	}
}
