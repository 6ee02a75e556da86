// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// ownSlack is the max delay before an owner learns that its claim or lock has ended. It allows for
// a busy machine.
const ownSlack = 250 * time.Millisecond

// checkOwners checks the owners of claims and locks: each epoch belongs to one client, epochs increase
// from owner to owner, and ownership does not overlap. A paused owner may learn of its loss after
// another client has taken over. checkOwners counts and allows such overlaps, provided that the old
// owner was not certain of its ownership.
func (v *Verdict) checkOwners(ops []history.Op) {
	owned := v.checkEpochs(ops)
	allowed := 0
	for _, agent := range slices.Sorted(maps.Keys(owned)) {
		list := owned[agent]
		for i := 1; i < len(list); i++ {
			before, after := list[i-1], list[i]
			if after.Epoch <= before.Epoch {
				v.add("an epoch decreased: %s\n  and then %s", describe(before), describe(after))
			}
			switch {
			case before.Sure > after.Call, before.Return == 0, !before.Paused && before.Return > after.Call+ownSlack:
				v.add("two concurrent owners: %s\n  and %s", describe(before), describe(after))
			case before.Return > after.Call:
				allowed++
			}
		}
	}
	if allowed > 0 {
		v.note(fmt.Sprintf("%d times a paused owner noticed late that it had lost the agent", allowed))
	}
}

// checkEpochs checks that each epoch of a claim or lock belongs to one client. It returns the owners of
// each claim or lock, ordered by start time.
func (v *Verdict) checkEpochs(ops []history.Op) map[string][]history.Op {
	owners := map[grant]history.Op{}
	owned := map[string][]history.Op{}
	for _, op := range ops {
		if op.Kind != history.Own {
			continue
		}
		v.Checked++
		at := grant{op.Agent, op.Epoch}
		if other, ok := owners[at]; ok && other.Client != op.Client {
			v.add("two clients have the same epoch: %s\n  and %s", describe(other), describe(op))
		}
		owners[at] = op
		if op.Paused && op.Sure == 0 {
			continue // the claim had already ended when its grant arrived, and the client never relied on it
		}
		owned[op.Agent] = append(owned[op.Agent], op)
	}
	for _, list := range owned {
		slices.SortFunc(list, func(a, b history.Op) int { return cmp.Compare(a.Call, b.Call) })
	}
	return owned
}
