// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package reference

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// Tolerance lists the differences between two states that Hawser's manual allows.
type Tolerance struct {
	// Purged contains the agents that were purged at any time. A copy may lack such an agent, but not a
	// part of its history. While a purge is unfinished, the agent's inbox may be missing independently.
	Purged map[hawser.AgentID]bool
	// IsImported is set if the copy is the state of a cluster at the end of an import. An import aborts
	// and logs undecided transactions, renews sessions, and dates the agents that were never saved. The
	// restore enables access control later.
	IsImported bool
}

// Diff describes the items in which a copy differs from its source, in sorted order.
func Diff(source, copied *State, allowed Tolerance) (differences []string) {
	if allowed.IsImported {
		source = withLoggedAborts(source, copied)
	}
	omitted := maps.Clone(allowed.Purged)
	for k, got := range copied.items {
		_, isInSource := source.items[k]
		if allowed.IsImported && !isInSource && isPlaceholder(got.parse(), copied.floors[k.agent.Namespace]) {
			continue
		}
		if !k.isOfInbox() {
			delete(omitted, k.agent)
		}
		if !isInSource {
			differences = append(differences, fmt.Sprintf("%s is not in the source: %s", k, got))
		}
	}
	for k, want := range source.items {
		switch got, ok := copied.items[k]; {
		case got == want || !ok && omitted[k.agent] || k.isOfInbox() && !ok && allowed.Purged[k.agent]:
		case allowed.IsImported && isExplainedByImport(want, got, ok):
		case !ok:
			differences = append(differences, fmt.Sprintf("%s is missing", k))
		default:
			differences = append(differences, fmt.Sprintf("%s is %s instead of %s", k, got, want))
		}
	}
	return slices.Sorted(slices.Values(append(differences, diffFloors(source, copied, omitted, allowed.Purged)...)))
}

// withLoggedAborts returns source with the log entries that an import must add: one for each undecided
// transaction, equal to its abort in the copy. The first entry of a namespace also starts its log.
func withLoggedAborts(source, copied *State) *State {
	want := *source
	want.items = maps.Clone(source.items)
	for k, v := range source.items {
		if k.kind != kindTxn {
			continue
		}
		before, isInSource := v.parse().(*snapshot.Transaction)
		after, isInCopy := copied.items[k].parse().(*snapshot.Transaction)
		if !isInSource || !isInCopy || before.State.Decided() {
			continue
		}
		for i := range after.Participants {
			after.Participants[i].Acknowledged = true
		}
		k.kind = kindDecision
		want.items[k] = value{item: encode(&snapshot.Decision{Transaction: *after})}
		logKey := key{kind: kindTxnLog, name: before.ID.Namespace}
		if _, ok := source.items[logKey]; !ok {
			want.items[logKey] = copied.items[logKey]
		}
	}
	return &want
}

// diffFloors compares the floors. A purge raises the floors of its namespace above the numbers of the
// omitted agent. They stay raised if a later increment brings the agent back.
func diffFloors(source, copied *State, omitted, purged map[hawser.AgentID]bool) (differences []string) {
	floors, inboxFloors, mayRise := maps.Clone(source.floors), maps.Clone(source.inboxFloors), map[string]bool{}
	for id := range purged {
		mayRise[id.Namespace] = true
		k := key{kind: kindInbox, agent: id}
		if box, ok := source.items[k].parse().(*snapshot.Inbox); ok && copied.items[k] == (value{}) {
			inboxFloors[id.Namespace] = max(inboxFloors[id.Namespace], box.Last)
		}
	}
	for id := range omitted {
		if a, ok := source.items[key{kind: kindAgent, agent: id}].parse().(*snapshot.Agent); ok {
			f := floors[id.Namespace]
			floors[id.Namespace] = snapshot.Floor{Number: max(f.Number, a.Head), Epoch: max(f.Epoch, a.Epoch)}
		}
	}
	namespaces := slices.Concat(
		slices.Collect(maps.Keys(floors)), slices.Collect(maps.Keys(inboxFloors)), slices.Collect(maps.Keys(copied.floors)), slices.Collect(maps.Keys(copied.inboxFloors)),
	)
	slices.Sort(namespaces)
	for _, namespace := range slices.Compact(namespaces) {
		compare := func(name string, got, want uint64) {
			if got < want || got > want && !mayRise[namespace] {
				differences = append(differences, fmt.Sprintf("the floor of the %s in namespace %s is %d instead of %d", name, namespace, got, want))
			}
		}
		compare("versions", copied.floors[namespace].Number, floors[namespace].Number)
		compare("epochs", copied.floors[namespace].Epoch, floors[namespace].Epoch)
		compare("messages", copied.inboxFloors[namespace], inboxFloors[namespace])
	}
	return differences
}

// isPlaceholder reports whether item is the record that an import creates for an agent that only
// messages, effects or transactions name. It has the numbers of its namespace's floor, and is not fenced.
func isPlaceholder(item snapshot.Item, floor snapshot.Floor) bool {
	a, ok := item.(*snapshot.Agent)
	return ok && *a == snapshot.Agent{ID: a.ID, Head: floor.Number, Floor: floor.Number, Epoch: floor.Epoch, Deleted: a.Deleted}
}

// isExplainedByImport reports whether an import may have changed want to got, or dropped it if exists
// is false.
func isExplainedByImport(want, got value, exists bool) bool {
	before, after := want.parse(), got.parse()
	if _, ok := before.(*snapshot.Enforcement); ok || !exists {
		return ok
	}
	switch before := before.(type) {
	case *snapshot.Agent:
		if a, ok := after.(*snapshot.Agent); ok && before.Live == 0 && before.Deleted == 0 {
			before.Deleted = a.Deleted
		}
	case *snapshot.Session:
		if s, ok := after.(*snapshot.Session); ok {
			before.Deadline, before.Touched = s.Deadline, s.Touched
		}
	case *snapshot.Transaction:
		if t, ok := after.(*snapshot.Transaction); ok && !before.State.Decided() {
			return t.State == hawser.TxnAborted && t.Digest == before.Digest && len(t.Participants) == len(before.Participants)
		}
	}
	return got == value{encode(before), want.sum}
}

// Removed describes the versions of the earlier state that the later state lacks, in sorted order.
func Removed(earlier, later *State) (removed []string) {
	for k := range earlier.items {
		if _, ok := later.items[k]; !ok && k.kind == kindVersion {
			removed = append(removed, k.String())
		}
	}
	slices.Sort(removed)
	return removed
}

// parse returns the item, or nil for the zero value.
func (v value) parse() snapshot.Item {
	item, _ := snapshot.ParseItem([]byte(v.item)) // every other value holds an encoded item
	return item
}

// String describes the item.
func (v value) String() string {
	return fmt.Sprintf("%.600s with the checksum %08x", fmt.Sprintf("%+v", v.parse()), v.sum)
}
