// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tag

import (
	"errors"
	"slices"

	"github.com/hawserdb/hawser/fsm/table"
)

// maxScan is the max number of agents that one page of a query checks.
const maxScan = 10_000

// Query selects the agents of a namespace that have all of Tags and are under one of Prefixes.
type Query struct {
	Namespace string
	// Prefixes are interpreted as by [table.Select].
	Prefixes []string
	Tags     []string
	// Deleted selects the agents in the trash, in no useful order, instead of the live agents.
	Deleted bool
	// From is the cursor that the previous page returned, or empty.
	From string
}

// Find calls yield with the name of each selected agent, highest order first, until yield returns
// false or [maxScan] agents were checked. It returns the cursor of the next page, or "" if no agent
// remains. src must be a snapshot.
func (q *Query) Find(src table.Source, yield func(name string) (more bool, err error)) (cursor string, err error) {
	if len(q.Tags) == 0 {
		return "", table.Invalid("find agents", "the query has no tag")
	}
	selections, err := q.selections()
	if len(selections) == 0 {
		return "", err
	}
	lists := q.lists()
	it, err := src.Iter(slices.Concat(lists[0], []byte(q.From)), table.KeyAfter(lists[0]))
	if err != nil {
		return "", err
	}
	var name string
	var last []byte
	more, isMatch := true, false
	for checked := 0; err == nil && it.Next(); {
		position := it.Key()[len(lists[0]):]
		if name != string(it.Value()) { // the trash has adjacent keys for a name that was deleted several times
			if !more || checked == maxScan {
				return separator(last, position), it.Close()
			}
			name, isMatch = string(it.Value()), false
			checked++
		}
		if last = append(last[:0], position...); isMatch || !isInAny(selections, name) {
			continue
		}
		if isMatch, err = isInAll(src, lists[1:], position); isMatch {
			more, err = yield(name)
		}
	}
	return "", errors.Join(err, it.Close())
}

// lists returns the key prefix of the shortest list of each tag that covers all of q.Prefixes.
func (q *Query) lists() [][]byte {
	family, scope := byte(familyLive), firstSegment(q.Prefixes[0])
	if q.Deleted {
		family = familyDeleted
	}
	if slices.ContainsFunc(q.Prefixes, func(prefix string) bool { return firstSegment(prefix) != scope }) {
		scope = ""
	}
	lists := make([][]byte, len(q.Tags))
	for i, tag := range q.Tags {
		lists[i] = listKey(family, q.Namespace, scope, tag)
	}
	return lists
}

func (q *Query) selections() (all []table.Selection, err error) {
	all = make([]table.Selection, len(q.Prefixes))
	for i, prefix := range q.Prefixes {
		if all[i], err = table.Select(q.Namespace, prefix); err != nil {
			return nil, table.Invalid("find agents", "invalid namespace or prefix")
		}
	}
	return all, nil
}

func isInAny(selections []table.Selection, name string) bool {
	return slices.ContainsFunc(selections, func(s table.Selection) bool { return s.Contains(name) })
}

func isInAll(src table.Source, lists [][]byte, position []byte) (bool, error) {
	for _, list := range lists {
		if _, ok, err := src.Get(slices.Concat(list, position)); err != nil || !ok {
			return false, err
		}
	}
	return true, nil
}

// separator returns a short cursor that is above the position last, and not above next. Either may
// belong to an agent that the caller cannot read, and a whole digest would confirm a guessed name.
func separator(last, next []byte) string {
	n := 0
	for last[n] == next[n] { // positions are distinct and equally long
		n++
	}
	return string(append(last[:n:n], last[n]+1))
}
