// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"cmp"
	"slices"
)

// maxWaits limits the waits of one step whose replaced parts are watched. A step that exceeds it is a
// loop, which most likely holds references from its start or from its latest iterations.
const maxWaits = 32

// Conflict is a place in the state that both a step and a transaction have changed.
type Conflict struct{ Path, Txn string }

// replaced is a part that a transaction has removed from the step's state.
type replaced struct {
	part

	id          identity
	txn         string
	fingerprint uint64
}

// Overlap tracks the commits during the waits of one step. The zero value is ready to use.
type Overlap struct {
	// waits holds the parts that were replaced during each wait.
	waits [][]replaced
	// held holds the parts that the step had when its current wait began, and that are still in the state.
	// It is nil until the first commit of that wait.
	held parts
	// commits counts the commits during the current wait, and firstTxn is the first of them.
	commits  int
	firstTxn string
	fields   changedFields
}

// Commit records that a transaction has replaced the state of the waiting step.
func (o *Overlap) Commit(txn string, before, after any) {
	if o.held == nil {
		o.held = partsOf(before)
		if len(o.waits) == maxWaits {
			o.waits = slices.Delete(o.waits, maxWaits/2, maxWaits/2+1)
		}
		o.waits = append(o.waits, nil)
		o.firstTxn = txn
	}
	o.commits++
	if len(o.held) == 0 {
		return
	}
	wait := &o.waits[len(o.waits)-1]
	reached := partsOf(after)
	for id, p := range o.held {
		if _, ok := reached[id]; !ok {
			*wait = append(*wait, replaced{p, id, txn, fingerprint(p.value)})
			delete(o.held, id)
		}
	}
}

// Resume records the end of a wait during which commits have changed the state. It returns the result of
// [Overlap.Overwritten] for the state before that wait.
func (o *Overlap) Resume(before, after any) (c Conflict, found bool) {
	if o.fields == nil {
		o.fields = changedFields{}
	}
	txn := o.firstTxn
	if o.commits > 1 {
		txn += " or a later one"
	}
	old := leavesOf(before)
	c, found = o.fields.takeChanged(old)
	o.fields.add(txn, old, leavesOf(after))
	o.Accept()
	return c, found
}

// Accept is like [Overlap.Resume], but lets the step change the fields that the commits have changed. A write
// to a replaced part is still lost.
func (o *Overlap) Accept() {
	o.held = nil
	o.commits = 0
}

// LostWrites returns the replaced parts that the step has changed, and has not put back into its state.
func (o *Overlap) LostWrites(state any) (lost []Conflict) {
	var reached parts
	for _, wait := range o.waits {
		for _, r := range wait {
			if fingerprint(r.value) == r.fingerprint {
				continue
			}
			if reached == nil {
				reached = partsOf(state)
			}
			if _, ok := reached[r.id]; !ok {
				lost = append(lost, Conflict{r.path, r.txn})
			}
		}
	}
	slices.SortFunc(lost, func(a, b Conflict) int { return cmp.Compare(a.Path, b.Path) })
	return lost
}

// Overwritten returns a field that a transaction has changed, and that the step has changed again since the
// last call.
func (o *Overlap) Overwritten(state any) (c Conflict, found bool) {
	if len(o.fields) == 0 {
		return c, false
	}
	return o.fields.takeChanged(leavesOf(state))
}
